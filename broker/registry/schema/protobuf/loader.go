package protobuf

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// loader parses a .proto file and its imports, and links them, which resolves their type names. It calls the
// compiler's stages itself, because protocompile.Compiler starts a goroutine for each file.
type loader struct {
	// references has the texts of the registered schemas that this one references, by import path.
	references map[string]string
	// lenient drops custom and invalid options, and skips the checks of options. It is set for a second attempt at a
	// schema that some registry has already accepted (schema.Source.Lenient).
	lenient bool
	// loaded has a nil entry for a file whose imports are being loaded.
	loaded  map[string]*loadedFile
	symbols linker.Symbols
	files   *protoregistry.Files

	// These are the totals of all files, which have limits.
	tokens, declarations int
	lookups              int64

	memory       *memory.Allowance
	chargedBytes int
}

// The charges for parsing.
const (
	bytesPerFile           = 64 << 10
	bytesPerTextByte       = 12
	bytesPerLine           = 24
	bytesPerComment        = 128
	bytesPerToken          = 600
	bytesPerDescriptorByte = 200
	bytesPerDeclaration    = 3000
	bytesPerOptionValue    = 2000
)

func (l *loader) charge(bytes int) error {
	l.chargedBytes += bytes
	return l.memory.Charge(bytes)
}

type loadedFile struct {
	// linked and file describe the same file. The compiler needs linked, whose searches are linear.
	// Everything else uses file.
	linked     linker.File
	file       protoreflect.FileDescriptor
	descriptor *descriptorpb.FileDescriptorProto
	// searchCost is the number of files that the linker visits when it searches this import for a
	// name. It follows every path of public imports, which can be exponentially many.
	searchCost int64
}

func newLoader(source schema.Source, lenient bool) *loader {
	l := &loader{
		references: make(map[string]string, len(source.Imports)),
		lenient:    lenient,
		memory:     source.Memory,
		loaded:     map[string]*loadedFile{},
		files:      new(protoregistry.Files),
	}
	for _, imported := range source.Imports {
		l.references[imported.Name] = imported.Text
	}
	return l
}

func (l *loader) load(name, text string) (*loadedFile, error) {
	unlinked, err := l.parseFile(name, text)
	if err != nil {
		return nil, locate(name, err)
	}
	descriptor := unlinked.FileDescriptorProto()
	if l.lenient {
		removeCustomOptions(descriptor)
	}
	addMetaImport(descriptor, l.references) // for a file that uses confluent/meta.proto without importing it
	var imports []*loadedFile
	for _, path := range descriptor.Dependency {
		imported, err := l.loadImport(path)
		if err != nil {
			return nil, err
		}
		imports = append(imports, imported)
	}
	loaded, err := l.link(unlinked, imports)
	if err != nil {
		return nil, locate(name, err)
	}
	return loaded, nil
}

// locate adds the import's name and the position to an error.
func locate(name string, err error) error {
	if positioned, ok := errors.AsType[reporter.ErrorWithPos](err); ok {
		err = positioned.Unwrap()
		if position := positioned.GetPosition(); position.Line > 0 {
			err = fmt.Errorf("line %d, column %d: %w", position.Line, position.Col, err)
		}
	}
	if name == rootName {
		return err
	}
	return fmt.Errorf("import %q: %w", name, err)
}

func (l *loader) loadImport(name string) (*loadedFile, error) {
	if loaded, ok := l.loaded[name]; ok {
		if loaded == nil {
			return nil, fmt.Errorf("import %q is part of a cycle", name)
		}
		return loaded, nil
	}
	l.loaded[name] = nil
	loaded, err := l.findImport(name)
	l.loaded[name] = loaded
	return loaded, err
}

// findImport loads an import from the first source that has it: the standard files that ship with protoc, the schema's
// references, or the built-in files that serializers import without a reference.
func (l *loader) findImport(name string) (*loadedFile, error) {
	if file := standardFile(name); file != nil {
		return l.loadStandard(file)
	}
	if text, ok := l.references[name]; ok {
		return l.load(name, text)
	}
	if text, ok := builtinText(name); ok {
		return l.load(name, text)
	}
	return nil, fmt.Errorf("import %q is not built in; register it and add a reference with that name", name)
}

func (l *loader) loadStandard(file protoreflect.FileDescriptor) (*loadedFile, error) {
	for _, imported := range elements(file.Imports()) {
		if _, err := l.loadImport(imported.Path()); err != nil {
			return nil, err
		}
	}
	linked, err := linker.NewFileRecursive(file)
	if err != nil {
		return nil, err
	}
	return &loadedFile{linked: linked, file: file, searchCost: 1}, l.files.RegisterFile(file)
}

func (l *loader) link(unlinked unlinkedFile, imports []*loadedFile) (*loadedFile, error) {
	descriptor := unlinked.FileDescriptorProto()
	if err := l.checkCost(descriptor, imports); err != nil {
		return nil, err
	}
	if unlinked.AST() == nil {
		// A file without a syntax tree was submitted as a base64 descriptor instead of text. Validate it, because the
		// linker expects a well-formed descriptor.
		if _, err := protodesc.NewFile(descriptor, l.files); err != nil {
			return nil, errors.New(errorText(err))
		}
	}
	var dependencies linker.Files
	for _, imported := range imports {
		dependencies = append(dependencies, imported.linked)
	}
	handler := reporter.NewHandler(nil)
	linked, err := linker.Link(unlinked.Result, dependencies, &l.symbols, handler)
	if err != nil {
		return nil, err
	}
	if err := l.interpretOptions(linked, handler); err != nil {
		return nil, err
	}
	linked.RemoveAST()
	unlinked.restoreMapEntryOptions() // parsing removed "option map_entry", which the compiler rejects

	file, err := protodesc.NewFile(descriptor, l.files)
	if err != nil {
		return nil, errors.New(errorText(err))
	}
	loaded := &loadedFile{linked: linked, file: file, descriptor: descriptor, searchCost: 1}
	for _, index := range descriptor.PublicDependency {
		loaded.searchCost += imports[index].searchCost
	}
	return loaded, l.files.RegisterFile(file)
}

func (l *loader) interpretOptions(linked linker.Result, handler *reporter.Handler) error {
	if l.lenient {
		_, err := options.InterpretOptionsLenient(linked)
		return err
	}
	if _, err := options.InterpretOptions(linked, handler); err != nil {
		return err
	}
	return linked.ValidateOptions(handler, &l.symbols)
}

// checkCost rejects a file that would take long to link. In the worst case the linker searches
// every import for every name, once for each prefix of the package.
func (l *loader) checkCost(descriptor *descriptorpb.FileDescriptorProto, imports []*loadedFile) error {
	declarations, nameBytes, err := checkDeclarations(descriptor)
	if err != nil {
		return err
	}
	l.declarations += declarations
	if l.declarations > maxDeclarations {
		return fmt.Errorf("the schema and its imports have more than %d declarations", maxDeclarations)
	}
	searchCost := int64(1)
	for _, imported := range imports {
		searchCost += imported.searchCost
	}
	prefixes := strings.Count(descriptor.GetPackage(), ".") + 2 // a.b has three: a.b, a and the empty one
	l.lookups += int64(countReferences(descriptor)+1) * int64(prefixes) * min(searchCost, maxLookups)
	if l.lookups > maxLookups {
		return fmt.Errorf("resolving the type names could take more than %d lookups; use fewer imports or fewer public imports", maxLookups)
	}
	return l.charge(bytesPerFile + bytesPerDeclaration*declarations + bytesPerTextByte*nameBytes)
}
