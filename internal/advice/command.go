package advice

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Errorf is fmt.Errorf for a message that advises commands. Backquotes in format enclose a command, and do not appear in
// the message. Each word of a command that has a verb passes through Quote, and a []string becomes several words.
func Errorf(format string, args ...any) error {
	if false {
		_ = fmt.Errorf(format, args...) // makes go vet check the callers
	}
	var whole strings.Builder
	for i, text := range split(format) {
		if i%2 == 1 {
			text = strings.ReplaceAll(formatCommand(text, args), "%", "%%")
		}
		whole.WriteString(text)
	}
	return errorf(whole.String(), args)
}

// Sprintf returns the text of Errorf.
func Sprintf(format string, args ...any) string { return Errorf(format, args...).Error() }

var verb = regexp.MustCompile(`%([^a-zA-Z%\[]*)(?:\[(\d+)\])?([a-zA-Z%])`)

// split returns the prose and the commands of a format in turn. Each verb gets the index of its argument, so that any
// piece can be formatted alone.
func split(format string) []string {
	index := 0
	return strings.Split(verb.ReplaceAllStringFunc(format, func(text string) string {
		m := verb.FindStringSubmatch(text)
		if m[3] == "%" {
			return text
		}
		index++
		if explicit, err := strconv.Atoi(m[2]); err == nil {
			index = explicit
		}
		return fmt.Sprintf("%%%s[%d]%s", m[1], index, m[3])
	}), "`")
}

// errorf formats a piece from split. The added verb keeps fmt from reporting unused arguments if the piece has none.
func errorf(piece string, args []any) error {
	return fmt.Errorf(fmt.Sprintf("%s%%[%d]s", piece, len(args)+1), append(slices.Clip(args), "")...)
}

// formatCommand formats a command from split, whose arguments precede its flags. If a name among them begins with a
// dash, they move behind "--".
func formatCommand(command string, args []any) string {
	var path, names, flags []string
	for word := range strings.FieldsSeq(command) {
		isFlag := len(flags) > 0 || word[0] == '-'
		m := verb.FindStringSubmatch(word)
		if m != nil {
			index, _ := strconv.Atoi(m[2]) // 0 for %%
			if list, isList := append([]any{nil}, args...)[index].([]string); isList {
				word, isFlag = Quote(list...), true
			} else {
				word = Quote(errorf(word, args).Error())
			}
		}
		switch {
		case isFlag:
			flags = append(flags, word)
		case m != nil || len(names) > 0:
			names = append(names, word)
		default:
			path = append(path, word)
		}
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(strings.TrimLeft(name, "$'"), "-") }) {
		return strings.Join(slices.Concat(path, flags, []string{"--"}, names), " ")
	}
	return strings.Join(slices.Concat(path, names, flags), " ")
}

// plainWord does not match a leading equals sign, which zsh expands.
var plainWord = regexp.MustCompile(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

// Quote joins words into one printable line, from which a POSIX shell gets the same words back.
func Quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		switch {
		case plainWord.MatchString(word):
			quoted[i] = word
		case utf8.ValidString(word) && !strings.ContainsFunc(word, func(r rune) bool { return !strconv.IsPrint(r) }):
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		default:
			quoted[i] = "$'" + escape(word) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// escape returns the content of $'...'. It has no quotation mark, so a shell that lacks this form still runs none of it.
func escape(word string) string {
	var text strings.Builder
	for _, b := range []byte(word) {
		switch {
		case b == 0: // no argument can hold it, and the shell would truncate the name to another one
			text.WriteString(`\\0`)
		case b == '\n':
			text.WriteString(`\n`)
		case b < ' ' || b > '~' || b == '\'' || b == '\\':
			fmt.Fprintf(&text, `\%03o`, b)
		default:
			text.WriteByte(b)
		}
	}
	return text.String()
}
