// The console's rules, for the report's classic scripts and its browser test. See `make check SUITE=console`.
import rules from "../../../../broker/server/admin/internal/console/eslint.config.js";

export default [...rules, { files: ["*.js"], languageOptions: { sourceType: "script" } }];
