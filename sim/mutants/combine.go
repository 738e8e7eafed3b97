package mutants

// A mutant is a deliberate bug that the simulator must detect. This file compiles many mutants into one program,
// because a build takes longer than most detections. Each function that a mutant changes gets a changed copy, and begins
// with an if statement that calls the copy if the mutant is active. The name of the executable selects the mutant, so
// that worker processes have the same one.

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Combine writes an overlay for go build that contains the given mutants, and returns its name and the ids
// of the mutants in it. The program runs one of them if its file is named ID.exe, and otherwise none.
// Combine leaves out a mutant that does more than change function bodies and add declarations; build that with
// Mutant.Overlay. If Mutant{}.WithoutAssertions() is among them, each mutant also runs under the id that
// WithoutAssertions gives it.
func Combine(root, dir string, mutants []Mutant) (overlay string, ids []string, err error) {
	sources := map[string]*source{} // by path
	for _, m := range mutants {
		changed, err := m.apply(root)
		if err != nil {
			continue // Mutant.Overlay reports it
		}
		variants, ok := variantsOf(sources, changed)
		if !ok {
			continue
		}
		ids = append(ids, m.ID)
		for _, v := range variants {
			v.add(m.ID)
		}
	}

	files := map[string]string{}
	for path, s := range sources { //pawl:unordered written to a map
		files[path] = s.rewritten()
		files[filepath.Join(filepath.Dir(path), "zoo_active_mutant.go")] = fmt.Sprintf(selector, s.syntax.Name.Name, withoutAssertions)
	}
	overlay, err = writeOverlay(dir, "combined", files)
	return overlay, ids, err
}

// selector is the text of the file that each changed package gets. It does not depend on the mutants, so that a
// package stays in the build cache while those of other packages change.
const selector = `package %s

import ("os"; "path/filepath"; "strings")

func isActiveMutant(id string) bool {
	const suffix = %q
	name := strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
	return name == id || name == id+suffix || id == suffix && strings.HasSuffix(name, suffix)
}
`

// source is a parsed file, and what Combine adds to it.
type source struct {
	text   string
	syntax *ast.File
	calls  map[*ast.FuncDecl]string // the statements to insert at the start of a function
	copies string                   // the changed functions
}

func parseSource(text string) (*source, error) {
	syntax, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	return &source{text: text, syntax: syntax, calls: map[*ast.FuncDecl]string{}}, err
}

// between returns a range of the text. Positions count from 1.
func (s *source) between(from, to token.Pos) string { return s.text[from-1 : to-1] }

// rewritten returns the text with all additions. The original lines keep their numbers.
func (s *source) rewritten() string {
	var b strings.Builder
	copied := token.Pos(1)
	for _, decl := range s.syntax.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && s.calls[f] != "" {
			b.WriteString(s.between(copied, f.Body.Lbrace+1) + s.calls[f])
			copied = f.Body.Lbrace + 1
		}
	}
	return b.String() + s.text[copied-1:] + s.copies
}

// variant is one function as a mutant changes it, or a declaration that it adds.
type variant struct {
	file     *source
	function *ast.FuncDecl // the original, or nil
	body     string
}

// variantsOf returns the changed functions and added declarations, or false if they are not the only
// difference or cannot be copied. It adds the originals of the files to sources.
func variantsOf(sources map[string]*source, changed map[string]string) (variants []variant, ok bool) {
	for _, path := range slices.Sorted(maps.Keys(changed)) {
		if sources[path] == nil {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, false
			}
			parsed, err := parseSource(string(text))
			if err != nil {
				return nil, false
			}
			sources[path] = parsed
		}
		before := sources[path]
		after, err := parseSource(changed[path])
		if err != nil {
			return nil, false
		}
		remaining := before.syntax.Decls
		for _, decl := range after.syntax.Decls {
			head, body := after.split(decl)
			var oldHead, oldBody string
			if len(remaining) > 0 {
				oldHead, oldBody = before.split(remaining[0])
			}
			switch {
			case head != oldHead && strings.HasPrefix(head, "import"):
				return nil, false
			case head != oldHead:
				variants = append(variants, variant{before, nil, head + body})
				continue
			case body != oldBody:
				f := remaining[0].(*ast.FuncDecl)
				if f.Type.TypeParams != nil {
					return nil, false
				}
				variants = append(variants, variant{before, f, body})
			}
			remaining = remaining[1:]
		}
		if len(remaining) > 0 {
			return nil, false
		}
	}
	return variants, true
}

// split returns the text of a function's signature and body. Any other declaration has only a head.
func (s *source) split(decl ast.Decl) (head, body string) {
	end := decl.End()
	if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
		end = f.Body.Pos()
	}
	return s.between(decl.Pos(), end), s.between(end, decl.End())
}

// arguments returns the expressions that pass on the parameters of a field. One without a name gets its zero value.
func (s *source) arguments(field *ast.Field) []string {
	zero := "(*new(" + strings.Replace(s.between(field.Type.Pos(), field.Type.End()), "...", "[]", 1) + "))"
	args := slices.Repeat([]string{zero}, max(1, len(field.Names)))
	for i, name := range field.Names {
		if name.Name != "_" {
			args[i] = name.Name
		}
	}
	return args
}

// add adds the copy of the function to its file, and the call that the given mutant makes.
func (v variant) add(id string) {
	f, file := v.function, v.file
	if f == nil {
		if !strings.Contains(file.copies, v.body) { // mutants may share a declaration
			file.copies += "\n" + v.body + "\n"
		}
		return
	}
	name := fmt.Sprintf("mutant%x%s%d", id, f.Name.Name, f.Pos())
	file.copies += "\n" + file.between(f.Pos(), f.Name.Pos()) + name + file.between(f.Name.End(), f.Body.Pos()) + v.body + "\n"
	file.copies += fmt.Sprintf("var %sActive = isActiveMutant(%q)\n", name, id)

	var args []string
	for _, field := range f.Type.Params.List {
		args = append(args, file.arguments(field)...)
		if _, variadic := field.Type.(*ast.Ellipsis); variadic {
			args[len(args)-1] += "..."
		}
	}
	call := name + "(" + strings.Join(args, ", ") + ")"
	if f.Recv != nil {
		call = file.arguments(f.Recv.List[0])[0] + "." + call
	}
	if f.Type.Results == nil {
		call += "; return"
	} else {
		call = "return " + call
	}
	file.calls[f] += fmt.Sprintf(" if %sActive { %s };", name, call)
}
