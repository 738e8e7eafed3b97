package terminal

import "io"

// targeted writes its text unchanged, and knows how to keep a command on the selected cluster.
type targeted struct {
	io.Writer
	addTarget func(string) string
}

// Targeted returns a writer for which Advice applies addTarget.
func Targeted(w io.Writer, addTarget func(string) string) io.Writer { return &targeted{w, addTarget} }

// Advice prepares one of pawl's own commands or messages for w. Users' text must not be passed to it.
func Advice(w io.Writer, text string) string {
	if w, ok := w.(*targeted); ok {
		return w.addTarget(text)
	}
	return text
}
