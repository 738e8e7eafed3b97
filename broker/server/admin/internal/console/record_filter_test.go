package console

import (
	"cmp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/storage/codec"
)

func TestConditions(t *testing.T) {
	const order = `{"id":9007199254740993,"total":12.50,"big":"100","zip":"007","at":"2026-03-01","gift":false,"note":null,
		"customer":{"name":"Ada <b>","key":"k"},"items":[{"sku":"A"},{"sku":"B"}],"email":{"string":"a@b"},"eq":"=1",
		"sum":12345678901234567.89,"sent":"2026-03-01T12:00:00.5Z"}`
	for want, conditions := range map[bool][]string{
		true: {
			"id=9007199254740993", "id>9007199254740992", "total=12.5", " total >= 12.5 ", "total<1e2", "big>99", "at>2026-02-28", "at<=2026-03-01",
			"gift=false", "note=null", "customer.name=Ada <b>", "customer.name~ADA", "value.customer.key=k", "items.sku=B", "items.sku!=A",
			`zip="007"`, `eq="=1"`, "email=a@b", "email.string=a@b",
			"sum>12345678901234567.88", "sent=2026-03-01T13:00:00.500+01:00", "sent>2026-03-01T12:00:00Z", "sent>2026-03-01",
		},
		false: {
			"id=9007199254740992", "total>12.5", "zip=7", "missing=1", "missing!=1", "customer=Ada", "id.x=1", "items.sku=C", "gift!=false",
			"note>1", "note<z", "customer.name>5", "sku=a", "sum=12345678901234567.88",
		},
	} {
		for _, text := range conditions {
			c, err := parseCondition(text)
			f := parseFields([]byte(order))
			f.format = schema.Avro
			if err != nil || c.holdsIn(f) != want {
				t.Errorf("%s: want %v, error %v", text, want, err)
			}
		}
	}
	c, _ := parseCondition("email=a@b")
	if c.holdsIn(parseFields([]byte(order))) {
		t.Error("plain JSON has no unions to unwrap")
	}
	for _, text := range []string{"", "id", "=1", "a..b=1", "a!1", "a==1", "header=x", "items[0].sku=A-1",
		"a='paid'", "a=“paid”", `a="paid`, "a=>1", "a<>1", "a>==1", "a=1||b=2", "a=1 and b>2", "a=1 b!=2", "a=1&b=2", `a="1" or b=2`,
		"a=" + strings.Repeat("x", maxConditionBytes)} {
		if _, err := parseCondition(text); err == nil {
			t.Errorf("%.20q was accepted", text)
		}
	}
}

func TestOperandsHaveTheFieldsType(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	const record = `{"at":"2026-03-01T09:00:00Z","summer":"2026-07-01T09:00:00Z","local":"2026-03-01T09:00:00","day":"2026-03-01",
		"clock":"09:00:00.5","amount":12.50,"int64":"12","gift":true,"name":"Ada"}`
	for text, want := range map[string]string{
		"at=2026-03-01 10:00:00.000": "true", "at=2026-03-01T10:00": "true", "summer=2026-07-01 11:00:00": "true",
		"at<2026-03-01 12:00:00Z": "true", "at=2026-03-01T10:00+01:00": "true", "at=2026-03-01T10:00:00+0100": "true",
		"at>2026-03-01 10:00:00": "false", "at>=2026-03-01": "true", "at<2026-03-01": "false", "at!=null": "true",
		"at=2026-03-01": "a time; write one like 2026-03-01 14:30:00, which is in Europe/Berlin",
		"at>2027":       "a time;", "at>01/03/2026": "a time;", "at>2026-02-30": "a time;", "at>08:00": "a time;",
		"local=2026-03-01 09:00": "true", "local>2026-03-01": "true", "local=2026-03-01T09:00:00Z": "a time without a zone",
		"day=2026-03-01": "true", "day>2026-3-1": "a date", "day=2026-03-01T12:00:00Z": "a date",
		"day>=2026-03": "true", "day>2026-03": "true", "day>=2026-04": "false", "day<2026-04": "true", "day=2026-03": "a date", "at>=2026-03": "true",
		"day>2026-02-28T00:00:00Z": "true", "day>2026-03-01T00:00:00Z": "false", "day>=2026-03-01T00:00:00-05:00": "true",
		`at!=""`: "true", `day=""`: "false", "day!=unknown": "true", "at>yesterday": "a time;",
		"at=2026-03-01 09:00:00+00": "true", "at=2026-03-01T10:00+0100": "true", "at=2026-03-01T10:00+01": "true",
		"clock>9:00": "true", "clock<10:00:00": "true", "clock>9am": "a time of day",
		"amount>1,000": "a number", "amount=12,5": "a number", "amount!=$5": "a number", "amount=null": "false",
		"int64>9": "true", "int64>1,000": "a number", "gift=yes": "a boolean", "gift=1": "a boolean",
		"name<B": "true", "name=5": "false", "name>5": "a text",
	} {
		c, err := parseCondition(text)
		if err != nil {
			t.Fatal(err)
		}
		c.zone = berlin
		holds := c.holdsIn(parseFields([]byte(record)))
		if got := cmp.Or(c.mismatch, strconv.FormatBool(holds)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestOnlyAFieldWithADateRejectsAMistakenTime(t *testing.T) {
	notations := map[schema.Notation]string{
		schema.Readable: `{"millis":"07:00:00","micros":"02:00:00","day":"2026-03-01","at":"2026-03-01T09:00:00Z"}`,
		schema.Numeric:  `{"millis":25200000,"micros":7200000000,"day":20513,"at":1772355600000}`,
	}
	decode := func(_, _ []byte, n schema.Notation) *decoded {
		return &decoded{Decoded: serde.Decoded{Format: schema.Avro, JSON: []byte(notations[n])}}
	}
	e := codec.Entry{Value: []byte{0}}
	for text, want := range map[string]string{
		"millis>21600000": "true", "micros>3600000000": "true", "micros<3600000000": "false", "day=20513": "true", "at=1772355600000": "true",
		"day>2025": "a date", "at>20260301": "a time;", "at>1772355600": "a time;",
	} {
		c, err := parseCondition(text)
		if err != nil {
			t.Fatal(err)
		}
		s := selector{conditions: []*condition{&c}, decode: decode}
		holds := s.meetsConditions(nil, e, s.searchedParts(e, nil, decode(nil, nil, schema.Readable)))
		if got := cmp.Or(c.mismatch, strconv.FormatBool(holds)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestConditionsAreSplitOutsideQuotes(t *testing.T) {
	for text, want := range map[string]string{
		`a=paid&&b>590`: `a=paid|b>590`, `a="x && \"&&" && b="&&"`: `a="x && \"&&" | b="&&"`, `a=5"&&b=6"`: `a=5"|b=6"`,
	} {
		if got := strings.Join(splitConditions(text), "|"); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzCondition(f *testing.F) {
	f.Add("a.b>=1", []byte(`{"a":[{"b":1e999}]}`))
	f.Add("a<2026-03-01 12:00", []byte(`{"a":"2026-03-01T09:00:00Z"}`))
	f.Add(`key~"\u00e9"`, []byte("\xff"))
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		c, err := parseCondition(splitConditions(text)[0])
		if err != nil {
			return
		}
		holds := func(operator string) bool {
			c.operator = operator
			return c.holdsIn(parseFields(data))
		}
		if (holds("<") && !holds("<=")) || (holds(">") && !holds(">=")) || (holds("~") && !holds("=") && !holds("!=")) {
			t.Fatalf("the operators disagree about %q in %q", text, data)
		}
	})
}
