package cli

// ReadTimeline is for the tests of package cli_test.
var ReadTimeline = readTimeline
