package protobuf

import (
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// These limits add to those of package schema. Each bounds work in the libraries that is
// expensive or grows faster than the input.
const (
	// maxNameBytes bounds a full name, which every declaration inside it repeats.
	maxNameBytes = 512
	// maxMembers bounds the fields of a message, the values of an enum, and their ranges.
	maxMembers = 5000
	// maxOneofFields bounds a oneof, because setting one field clears each of the others.
	maxOneofFields = 1000
	// maxImports bounds a file's import statements. It leaves room for all references and built-in files.
	maxImports = 2 * schema.MaxReferences
	// maxOptionValues bounds the values in a file's options. The compiler allocates kilobytes for each.
	maxOptionValues = 20_000
	// maxLookups bounds the searches of a file for a name while a source is linked.
	maxLookups = 5_000_000
	// maxTokens and maxDeclarations bound a file together with its imports, to about a second of CPU.
	maxTokens, maxDeclarations = 150_000, 15_000
)

func checkSourceSize(source schema.Source) error {
	if len(source.Text) > schema.MaxTextBytes {
		return fmt.Errorf("the text has %d bytes, and the limit is %d", len(source.Text), schema.MaxTextBytes)
	}
	if len(source.Imports) > schema.MaxReferences {
		return fmt.Errorf("the schema has %d references, and the limit is %d", len(source.Imports), schema.MaxReferences)
	}
	total := len(source.Text)
	for _, imported := range source.Imports {
		if len(imported.Text) > schema.MaxTextBytes {
			return fmt.Errorf("reference %q has %d bytes, and the limit is %d", imported.Name, len(imported.Text), schema.MaxTextBytes)
		}
		total += len(imported.Text)
	}
	if total > schema.MaxTotalBytes {
		return fmt.Errorf("the schema and its references have %d bytes, and the limit is %d", total, schema.MaxTotalBytes)
	}
	return nil
}

// checkText bounds nesting and names before the parser sees a text. The parts of a dotted name
// count as nesting, because in an option's name each one is a message. It returns the number of tokens.
func checkText(text string) (tokens int, err error) {
	var (
		depth     int // open brackets
		dots      int // in the current dotted name
		wordBytes int // of the current identifier or number, so far
	)
	for i := 0; i < len(text); i++ {
		c := text[i]
		if isWordByte(c) {
			wordBytes++
		} else {
			wordBytes = 0
		}
		startsToken := c > ' ' && c != '/' && wordBytes <= 1
		if startsToken {
			tokens++
		}
		switch c {
		case '"', '\'':
			i = endOfString(text, i)
		case '/':
			i = endOfComment(text, i)
		case '{', '[', '<':
			depth++
			dots = 0
		case '}', ']', '>':
			depth = max(depth-1, 0)
			dots = 0
		case ';', ',', '=', ':':
			dots = 0
		case '.':
			dots++
		}
		if depth+dots > schema.MaxDepth {
			return 0, fmt.Errorf("the text is nested more than %d levels deep", schema.MaxDepth)
		}
		if wordBytes > maxNameBytes {
			return 0, fmt.Errorf("a name or number is longer than %d bytes", maxNameBytes)
		}
	}
	return tokens, nil
}

func isWordByte(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// endOfString returns the position of the quote or newline that ends the string at start.
func endOfString(text string, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[start], '\n':
			return i
		}
	}
	return len(text)
}

// endOfComment returns the position of the last byte of the comment at start, or start if there is none.
func endOfComment(text string, start int) int {
	var terminator string
	switch {
	case strings.HasPrefix(text[start:], "//"):
		terminator = "\n"
	case strings.HasPrefix(text[start:], "/*"):
		terminator = "*/"
	default:
		return start
	}
	length := strings.Index(text[start+2:], terminator)
	if length < 0 {
		return len(text)
	}
	return start + 2 + length + len(terminator) - 1
}

// checkTree bounds the imports and options of a parsed text before it becomes a descriptor.
func (l *loader) checkTree(tree *ast.FileNode) error {
	var imports, optionValues, copiedBytes int
	_ = ast.Walk(tree, &ast.SimpleVisitor{DoVisitNode: func(node ast.Node) error {
		switch n := node.(type) {
		case *ast.ImportNode:
			imports++
		case *ast.OptionNode:
			optionValues += len(n.Name.Parts)
		case *ast.MessageFieldNode:
			optionValues++
		case *ast.ArrayLiteralNode:
			optionValues += len(n.Elements)
		case *ast.ExtensionRangeNode:
			// Each range of the statement gets a copy of its options.
			if n.Options != nil {
				copiedBytes += (len(n.Ranges) - 1) * len(tree.NodeInfo(n.Options).RawText())
			}
		}
		return nil
	}})
	if imports > maxImports {
		return fmt.Errorf("the text has %d imports, and the limit is %d", imports, maxImports)
	}
	// A value takes at least two bytes of text, so the copied options have at most copiedBytes/2 values.
	if optionValues+copiedBytes/2 > maxOptionValues {
		return fmt.Errorf("the options have more than %d values", maxOptionValues)
	}
	return l.charge(bytesPerOptionValue * (optionValues + copiedBytes/2))
}

// checkDeclarations bounds the declarations of a file before it is linked. It returns their number, and the
// size of their full names.
func checkDeclarations(file *descriptorpb.FileDescriptorProto) (declarations, nameBytes int, err error) {
	if len(file.GetPackage()) > maxNameBytes {
		return 0, 0, fmt.Errorf("the package name is longer than %d bytes", maxNameBytes)
	}
	err = walk.DescriptorProtos(file, func(name protoreflect.FullName, declaration proto.Message) error {
		if len(name) > maxNameBytes {
			return fmt.Errorf("the full name %.60s... is longer than %d bytes", name, maxNameBytes)
		}
		declarations++
		nameBytes += len(name)
		members := 0
		switch d := declaration.(type) {
		case *descriptorpb.DescriptorProto:
			members = len(d.Field) + len(d.ExtensionRange) + len(d.ReservedRange) + len(d.ReservedName)
			if largestOneof(d) > maxOneofFields {
				return fmt.Errorf("a oneof of %s has more than %d fields", name, maxOneofFields)
			}
		case *descriptorpb.EnumDescriptorProto:
			members = len(d.Value) + len(d.ReservedRange) + len(d.ReservedName)
		}
		if members > maxMembers {
			return fmt.Errorf("%s has more than %d fields, values and reservations", name, maxMembers)
		}
		return nil
	})
	return declarations, nameBytes, err
}

func largestOneof(message *descriptorpb.DescriptorProto) int {
	sizes := map[int32]int{}
	largest := 0
	for _, field := range message.Field {
		if field.OneofIndex != nil {
			sizes[field.GetOneofIndex()]++
			largest = max(largest, sizes[field.GetOneofIndex()])
		}
	}
	return largest
}

// countReferences counts the uses of type and option names in a file. The linker must resolve each, so the loader
// estimates from this count whether linking would exceed maxLookups.
func countReferences(file *descriptorpb.FileDescriptorProto) int {
	count := 0
	visit(file, func(part proto.Message) {
		switch p := part.(type) {
		case *descriptorpb.FieldDescriptorProto:
			if p.TypeName != nil {
				count++
			}
			if p.Extendee != nil {
				count++
			}
		case *descriptorpb.MethodDescriptorProto:
			count += 2 // the request and response types
		case *descriptorpb.UninterpretedOption:
			// In an option's value, each "[" may begin the name of an extension or a type.
			count += len(p.Name) + strings.Count(p.GetAggregateValue(), "[")
		}
	})
	return count
}
