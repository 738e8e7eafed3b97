package zoo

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
// Combine leaves out a mutant that changes anything but the bodies of functions; build that with
// Mutant.Overlay.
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
			v.add(len(ids))
		}
	}

	files := map[string]string{}
	for path, s := range sources { //pawl:unordered written to a map
		files[path] = s.rewritten()
		files[filepath.Join(filepath.Dir(path), "zoo_active_mutant.go")] = selector(s.syntax.Name.Name, ids)
	}
	overlay, err = writeOverlay(dir, "combined", files)
	return overlay, ids, err
}

// selector returns a file that declares activeMutant: the number of the active mutant, from 1, or 0.
func selector(packageName string, ids []string) string {
	numbers := map[string]int{}
	for i, id := range ids {
		numbers[id+".exe"] = i + 1
	}
	const text = "package %s\n\nimport (\"os\"; \"path/filepath\")\n\nvar activeMutant = %#v[filepath.Base(os.Args[0])]\n"
	return fmt.Sprintf(text, packageName, numbers)
}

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

// variant is one function as a mutant changes it.
type variant struct {
	file     *source
	function *ast.FuncDecl // the original
	body     string
}

// variantsOf returns the functions that differ in the changed files, or false if they are not the only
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
		if err != nil || len(after.syntax.Decls) != len(before.syntax.Decls) {
			return nil, false
		}
		for i, oldDecl := range before.syntax.Decls {
			newDecl := after.syntax.Decls[i]
			if before.between(oldDecl.Pos(), oldDecl.End()) == after.between(newDecl.Pos(), newDecl.End()) {
				continue
			}
			oldFunc, wasFunc := oldDecl.(*ast.FuncDecl)
			newFunc, isFunc := newDecl.(*ast.FuncDecl)
			if !wasFunc || !isFunc || !canForward(oldFunc) {
				return nil, false
			}
			if before.between(oldFunc.Pos(), oldFunc.Body.Pos()) != after.between(newFunc.Pos(), newFunc.Body.Pos()) {
				return nil, false
			}
			variants = append(variants, variant{before, oldFunc, after.between(newFunc.Body.Pos(), newFunc.Body.End())})
		}
	}
	return variants, true
}

// canForward reports whether a function can pass its receiver and all its parameters to a copy of itself.
func canForward(f *ast.FuncDecl) bool {
	fields := f.Type.Params.List
	if f.Recv != nil {
		fields = slices.Concat(fields, f.Recv.List)
	}
	isBlank := func(name *ast.Ident) bool { return name.Name == "_" }
	isUnnamed := func(field *ast.Field) bool { return len(field.Names) == 0 || slices.ContainsFunc(field.Names, isBlank) }
	return f.Type.TypeParams == nil && !slices.ContainsFunc(fields, isUnnamed)
}

// add adds the copy of the function to its file, and the call that the mutant with the given number makes.
func (v variant) add(number int) {
	f, file := v.function, v.file
	name := fmt.Sprintf("mutant%d%s", number, f.Name.Name)
	file.copies += "\n" + file.between(f.Pos(), f.Name.Pos()) + name + file.between(f.Name.End(), f.Body.Pos()) + v.body + "\n"

	var args []string
	for _, field := range f.Type.Params.List {
		for _, param := range field.Names {
			args = append(args, param.Name)
		}
		if _, variadic := field.Type.(*ast.Ellipsis); variadic {
			args[len(args)-1] += "..."
		}
	}
	call := name + "(" + strings.Join(args, ", ") + ")"
	if f.Recv != nil {
		call = f.Recv.List[0].Names[0].Name + "." + call
	}
	if f.Type.Results == nil {
		call += "; return"
	} else {
		call = "return " + call
	}
	file.calls[f] += fmt.Sprintf(" if activeMutant == %d { %s };", number, call)
}
