package security

import (
	"regexp"
	"strings"

	"github.com/pawlbroker/pawl/internal/textfile"
)

// loginKey matches the settings and JAAS options that hold one half of a login, or a token.
var loginKey = regexp.MustCompile(`(^|\.)(username|password|token|client\.id|client\.secret)$|^(user_.*|clientId|clientSecret)$`)

// FileValue returns the value that the text of a file gives to a setting or a JAAS option. A password or a token is the
// first line. Any other value, such as PEM text, keeps its lines, and loses the line ending if it has only one.
func FileValue(key, text string) string {
	line := textfile.FirstLine(text)
	if loginKey.MatchString(key) || line == strings.TrimRight(text, "\r\n") {
		return line
	}
	return text
}
