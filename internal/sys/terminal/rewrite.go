package terminal

import "io"

type rewriter struct {
	out     io.Writer
	rewrite func(string) string
}

// Rewritten returns a writer that passes the text of each write through rewrite. IsTerminal and Raw look through it.
func Rewritten(w io.Writer, rewrite func(string) string) io.Writer { return &rewriter{w, rewrite} }

func (r *rewriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(r.out, r.rewrite(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
