package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// printer writes a compiled schema as the text of a .proto file. The registry identifies schemas by that text, so a
// change to the output makes clients register their schemas again as new versions.
type printer struct {
	schema          *Schema
	names           symbolTable
	normalize       bool // sort the declarations whose order has no meaning
	explicitEntries bool // see schema.Source.ExplicitMapEntries
	out             strings.Builder
	indent          int
	// err is the first error. Nothing is written after it.
	err error
}

func format(p *printer) (string, error) {
	p.file()
	return p.out.String(), p.err
}

func (p *printer) line(format string, args ...any) {
	if p.err != nil {
		return
	}
	p.out.WriteString(strings.Repeat("  ", p.indent))
	fmt.Fprintf(&p.out, format+"\n", args...)
	p.checkSize(p.out.Len())
}

func (p *printer) checkSize(bytes int) {
	if bytes > schema.MaxTextBytes && p.err == nil {
		p.err = fmt.Errorf("once formatted, the text has more than %d bytes", schema.MaxTextBytes)
	}
}

// open starts a block, after an empty line if it is at the top level.
func (p *printer) open(format string, args ...any) {
	if p.indent == 0 {
		p.line("")
	}
	p.line(format+" {", args...)
	p.indent++
}

func (p *printer) close() {
	p.indent--
	p.line("}")
}

// paragraph writes lines after an empty one.
func (p *printer) paragraph(format string, items []string) {
	if len(items) > 0 {
		p.line("")
	}
	for _, item := range items {
		p.line(format, item)
	}
}

func (p *printer) file() {
	file := p.schema.file
	if file.Syntax() == protoreflect.Editions {
		p.line("edition = %q;", editionName(p.schema.descriptor))
	} else {
		p.line("syntax = %q;", file.Syntax())
	}
	if file.Package() != "" {
		p.line("package %s;", file.Package())
	}
	p.paragraph("import %s;", p.imports())
	p.paragraph("option %s;", p.options(file.Options(), file.Package()))
	p.members(file, nil)
	for _, service := range sortedByName(p, elements(file.Services())) {
		p.service(service)
	}
}

func (p *printer) imports() []string {
	descriptor := p.schema.descriptor
	var imports []string
	for i, name := range descriptor.Dependency {
		modifier := ""
		switch {
		case slices.Contains(descriptor.PublicDependency, int32(i)):
			modifier = "public "
		case slices.Contains(descriptor.WeakDependency, int32(i)):
			modifier = "weak "
		}
		imports = append(imports, modifier+quote(name))
	}
	if p.normalize {
		slices.Sort(imports)
	}
	return imports
}

// sortedByName sorts the declarations only if p normalizes.
func sortedByName[D protoreflect.Descriptor](p *printer, declarations []D) []D {
	if p.normalize {
		slices.SortFunc(declarations, func(a, b D) int { return cmp.Compare(a.Name(), b.Name()) })
	}
	return declarations
}

// container is a file or a message.
type container interface {
	protoreflect.Descriptor
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// members writes the fields, messages, enums and extensions of parent.
//
// A Kafka record names its message type by its index among the parent's messages, so the text must preserve those
// indexes. Map fields and proto2 groups take up indexes too, because each implicitly declares a message.
// In "message A {} map<string, string> m = 1; message B {}", B has index 2, so a map field must stay between A and B.
func (p *printer) members(parent container, fields []protoreflect.FieldDescriptor) {
	extensions := elements(parent.Extensions())
	declaredBy := map[protoreflect.FullName]protoreflect.FieldDescriptor{}
	hasGroup := false
	for _, field := range slices.Concat(fields, extensions) {
		if p.declaresMessage(field) {
			declaredBy[field.Message().FullName()] = field
			hasGroup = hasGroup || isGroup(field)
		}
	}
	// Sorting could change the index of a group's message.
	if p.normalize && !hasGroup {
		sortFields(fields)
		sortFields(extensions)
	}

	// Go through the messages in order. Write an explicit one directly. For an implicit one, write the next field,
	// oneof or extension that declares a message. A oneof can declare several at once, so covered counts the messages
	// that are already written but that the loop has not passed.
	covered := 0
	for _, message := range elements(parent.Messages()) {
		for len(fields) > 0 && p.countDeclared(firstDeclaration(fields)) == 0 {
			fields = p.writeFirstField(fields)
		}
		field := declaredBy[message.FullName()]
		if field == nil {
			p.open("message %s", message.Name())
			p.messageBody(message)
			continue
		}
		for covered == 0 && field.IsExtension() && len(extensions) > 0 {
			covered = p.countDeclared(extensions[:1])
			p.extension(extensions[0])
			extensions = extensions[1:]
		}
		if covered == 0 && len(fields) > 0 {
			covered = p.countDeclared(firstDeclaration(fields))
			fields = p.writeFirstField(fields)
		}
		covered--
	}
	for len(fields) > 0 {
		fields = p.writeFirstField(fields)
	}
	for _, enum := range sortedByName(p, elements(parent.Enums())) {
		p.enum(enum)
	}
	for _, extension := range extensions {
		p.extension(extension)
	}
}

// sortFields sorts by number, and keeps the fields of a oneof together at its lowest number.
func sortFields(fields []protoreflect.FieldDescriptor) {
	lowest := map[protoreflect.OneofDescriptor]protoreflect.FieldNumber{}
	for _, field := range fields {
		oneof := realOneof(field)
		if oneof != nil && (lowest[oneof] == 0 || field.Number() < lowest[oneof]) {
			lowest[oneof] = field.Number()
		}
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int {
		return cmp.Or(
			cmp.Compare(a.ContainingMessage().FullName(), b.ContainingMessage().FullName()),
			cmp.Compare(cmp.Or(lowest[realOneof(a)], a.Number()), cmp.Or(lowest[realOneof(b)], b.Number())),
			cmp.Compare(a.Number(), b.Number()))
	})
}

// isGroup is false for the delimited fields of editions, which are written like other message fields.
func isGroup(field protoreflect.FieldDescriptor) bool {
	return field.Kind() == protoreflect.GroupKind && field.Syntax() == protoreflect.Proto2
}

// writesAsMap is false for a map that is written as a repeated field and an entry message.
func (p *printer) writesAsMap(field protoreflect.FieldDescriptor) bool {
	isExplicit := p.explicitEntries && p.schema.renumbered[field.Parent()] != nil
	return field.IsMap() && !isExplicit
}

func (p *printer) declaresMessage(field protoreflect.FieldDescriptor) bool {
	return p.writesAsMap(field) || isGroup(field)
}

// countDeclared returns the number of messages that the fields declare implicitly.
func (p *printer) countDeclared(fields []protoreflect.FieldDescriptor) int {
	count := 0
	for _, field := range fields {
		if p.declaresMessage(field) {
			count++
		}
	}
	return count
}

// firstDeclaration returns the first field, together with the rest of its oneof.
func firstDeclaration(fields []protoreflect.FieldDescriptor) []protoreflect.FieldDescriptor {
	if oneof := realOneof(fields[0]); oneof != nil {
		return fields[:oneof.Fields().Len()]
	}
	return fields[:1]
}

// writeFirstField writes the first field or oneof, and returns the remaining fields.
func (p *printer) writeFirstField(fields []protoreflect.FieldDescriptor) []protoreflect.FieldDescriptor {
	oneof := realOneof(fields[0])
	if oneof == nil {
		p.field(fields[0])
		return fields[1:]
	}
	members := firstDeclaration(fields)
	p.open("oneof %s", oneof.Name())
	p.optionLines(oneof)
	for _, field := range members {
		p.field(field)
	}
	p.close()
	return fields[len(members):]
}

// messageBody writes the contents of a message or group, and closes its block.
func (p *printer) messageBody(message protoreflect.MessageDescriptor) {
	p.optionLines(message)
	var reserved []numberRange
	for _, r := range elements(message.ReservedRanges()) {
		reserved = append(reserved, numberRange{int64(r[0]), int64(r[1])})
	}
	p.reserved(reserved, int64(protowire.MaxValidNumber), message.ReservedNames())
	p.members(message, elements(message.Fields()))
	p.extensionRanges(message)
	p.close()
}

func (p *printer) extensionRanges(message protoreflect.MessageDescriptor) {
	ranges := message.ExtensionRanges()
	order := make([]int, ranges.Len())
	for i := range order {
		order[i] = i
	}
	if p.normalize {
		slices.SortFunc(order, func(a, b int) int { return cmp.Compare(ranges.Get(a)[0], ranges.Get(b)[0]) })
	}
	for _, i := range order {
		numbers := numberRange{int64(ranges.Get(i)[0]), int64(ranges.Get(i)[1])}
		options := p.options(message.ExtensionRangeOptions(i), message.FullName())
		p.line("extensions %s%s;", numbers.text(int64(protowire.MaxValidNumber)), bracketed(options))
	}
}

func (p *printer) field(field protoreflect.FieldDescriptor) {
	var options []string
	if field.HasDefault() {
		options = append(options, "default = "+scalarText(field, field.Default()))
	}
	if !field.IsExtension() && field.JSONName() != JSONName(string(field.Name())) {
		options = append(options, "json_name = "+quote(field.JSONName()))
	}
	suffix := bracketed(append(options, p.options(field.Options(), field.FullName().Parent())...))
	switch {
	case p.writesAsMap(field):
		key, value := p.fieldType(field.MapKey()), p.fieldType(field.MapValue())
		p.line("map<%s, %s> %s = %d%s;", key, value, field.Name(), field.Number(), suffix)
	case isGroup(field):
		p.open("%sgroup %s = %d%s", label(field), field.Message().Name(), field.Number(), suffix)
		p.messageBody(field.Message())
	default:
		p.line("%s%s %s = %d%s;", label(field), p.fieldType(field), field.Name(), field.Number(), suffix)
	}
}

func label(field protoreflect.FieldDescriptor) string {
	switch {
	case field.Cardinality() == protoreflect.Repeated:
		return "repeated "
	case field.Syntax() == protoreflect.Proto2 && realOneof(field) == nil:
		return field.Cardinality().String() + " "
	case field.Syntax() == protoreflect.Proto3 && field.HasOptionalKeyword():
		return "optional "
	}
	return ""
}

func (p *printer) fieldType(field protoreflect.FieldDescriptor) string {
	switch {
	case field.Message() != nil:
		return p.names.typeName(field.Message(), field.Parent())
	case field.Enum() != nil:
		return p.names.typeName(field.Enum(), field.Parent())
	}
	return field.Kind().String()
}

// JSONName returns the default name of a field in JSON: it removes underscores and capitalizes the letter after each.
func JSONName(name string) string {
	words := strings.Split(string(name), "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

func (p *printer) extension(field protoreflect.FieldDescriptor) {
	p.open("extend %s", p.names.typeName(field.ContainingMessage(), field.Parent()))
	p.field(field)
	p.close()
}

func (p *printer) enum(enum protoreflect.EnumDescriptor) {
	p.open("enum %s", enum.Name())
	p.optionLines(enum)
	var reserved []numberRange
	for _, r := range elements(enum.ReservedRanges()) {
		reserved = append(reserved, numberRange{int64(r[0]), int64(r[1]) + 1})
	}
	p.reserved(reserved, math.MaxInt32, enum.ReservedNames())
	values := elements(enum.Values())
	if p.normalize {
		// The first value is the default, and the first of several aliases is the one that JSON shows.
		slices.SortStableFunc(values[1:], func(a, b protoreflect.EnumValueDescriptor) int {
			return cmp.Compare(a.Number(), b.Number())
		})
	}
	for _, value := range values {
		p.line("%s = %d%s;", value.Name(), value.Number(), bracketed(p.options(value.Options(), enum.FullName())))
	}
	p.close()
}

// numberRange is half open.
type numberRange struct{ start, end int64 }

func (r numberRange) text(maxNumber int64) string {
	switch r.end - 1 {
	case r.start:
		return strconv.FormatInt(r.start, 10)
	case maxNumber:
		return fmt.Sprintf("%d to max", r.start)
	}
	return fmt.Sprintf("%d to %d", r.start, r.end-1)
}

func mergeRanges(ranges []numberRange) []numberRange {
	slices.SortFunc(ranges, func(a, b numberRange) int { return cmp.Compare(a.start, b.start) })
	var merged []numberRange
	for _, r := range ranges {
		if last := len(merged) - 1; last >= 0 && merged[last].end == r.start {
			merged[last].end = r.end
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

func (p *printer) reserved(ranges []numberRange, maxNumber int64, reservedNames protoreflect.Names) {
	names := elements(reservedNames)
	if p.normalize {
		ranges = mergeRanges(ranges)
		slices.Sort(names)
	}
	for _, r := range ranges {
		p.line("reserved %s;", r.text(maxNumber))
	}
	for _, name := range names {
		if p.schema.file.Syntax() == protoreflect.Editions && name.IsValid() {
			p.line("reserved %s;", name)
		} else {
			p.line("reserved %s;", quote(string(name)))
		}
	}
}

func (p *printer) service(service protoreflect.ServiceDescriptor) {
	p.open("service %s", service.Name())
	p.optionLines(service)
	for _, method := range sortedByName(p, elements(service.Methods())) {
		input, output := p.names.typeName(method.Input(), service), p.names.typeName(method.Output(), service)
		if method.IsStreamingClient() {
			input = "stream " + input
		}
		if method.IsStreamingServer() {
			output = "stream " + output
		}
		p.open("rpc %s(%s) returns (%s)", method.Name(), input, output)
		p.optionLines(method)
		p.close()
	}
	p.close()
}
