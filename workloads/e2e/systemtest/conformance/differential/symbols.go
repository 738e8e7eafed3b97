package differential

import (
	"reflect"
	"strings"
)

// A symbol is a kind of value that each broker chooses for itself, such as a topic id. The two
// brokers' values cannot be equal, so they are paired when they first appear and must correspond from
// then on.

// symbolFields maps the name of a broker-chosen field, in any request or response, to its symbol.
var symbolFields = map[string]string{
	"TopicID": "TopicID", "ProducerID": "ProducerID", "MemberID": "MemberID", "SessionID": "SessionID",
	"ClusterID": "ClusterID", "Port": "Port", "DirectoryID": "DirectoryID",
}

// symbols pairs the values that Kafka and pawl chose for the same thing, one to one.
type symbols struct {
	toPawl, toKafka map[symbolValue]any
}

type symbolValue struct {
	symbol string
	value  any
}

func newSymbols() symbols { return symbols{map[symbolValue]any{}, map[symbolValue]any{}} }

// isSentinel reports whether a value has a meaning of its own, such as "none", so that both brokers must
// use it. Negative and zero values do, except that 0 is an ordinary producer id.
func isSentinel(symbol string, value any) bool {
	v := reflect.ValueOf(value)
	if v.CanInt() {
		return v.Int() < 0 || (v.Int() == 0 && symbol != "ProducerID")
	}
	return v.IsZero()
}

// pair reports whether two values correspond, and pairs them if both are new.
func (s symbols) pair(symbol string, kafka, pawl any) bool {
	if isSentinel(symbol, kafka) || isSentinel(symbol, pawl) {
		return kafka == pawl
	}
	if paired, ok := s.toPawl[symbolValue{symbol, kafka}]; ok {
		return paired == pawl
	}
	if _, ok := s.toKafka[symbolValue{symbol, pawl}]; ok {
		return false
	}
	s.toPawl[symbolValue{symbol, kafka}], s.toKafka[symbolValue{symbol, pawl}] = pawl, kafka
	return true
}

// translate replaces Kafka's values in a request by pawl's, in place. Unpaired values stay. name is the
// name of the field that holds v.
func (s symbols) translate(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			s.translate(v.Elem(), name)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				s.translate(value, field.Name)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		for i := range v.Len() {
			// The elements of a list such as ProducerIDFilters have the symbol ProducerID.
			s.translate(v.Index(i), strings.TrimSuffix(name, "Filters"))
		}
	default:
		if symbol, ok := symbolFields[name]; ok {
			if paired, ok := s.toPawl[symbolValue{symbol, v.Interface()}]; ok {
				v.Set(reflect.ValueOf(paired))
			}
		}
	}
}
