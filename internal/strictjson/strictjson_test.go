package strictjson_test

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	"leasehold/internal/strictjson"
)

type object struct {
	Name  string
	On    bool
	Count uint64
	Shift int64
	Tags  []string
	Parts []string
}

var (
	objectFields = strictjson.Fields{Names: []string{"name", "on", "count", "shift", "tags", "parts"}, Required: 1}
	partFields   = strictjson.Fields{Names: []string{"id"}, Required: 1}
	countBounds  = strictjson.Bounds{What: "a whole number", Min: 1, Max: math.MaxUint64}
)

func decode(text string) (o object, err error) {
	err = strictjson.ReadObject([]byte(text), objectFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			o.Name, err = r.String()
		case "on":
			o.On, err = r.Bool()
		case "count":
			o.Count, err = r.Uint(countBounds)
		case "shift":
			o.Shift, err = r.Int(-5, 5)
		case "tags":
			o.Tags, err = r.Strings()
		case "parts":
			err = r.Objects(2, partFields, func() func(string) error {
				return func(string) error {
					id, err := r.String()
					o.Parts = append(o.Parts, id)
					return err
				}
			})
		}
		return err
	})
	return o, err
}

// ReadObject reads values of every type, with any white space and escapes.
func TestReadObject(t *testing.T) {
	for text, want := range map[string]object{
		`{"name":"a"}`: {Name: "a"},
		` { "on" : true , "name" : "\u00e9\ud83d\ude00\/\n" } `:                  {Name: "é😀/\n", On: true},
		`{"name":"","count":18446744073709551615,"shift":-5,"tags":["x", "y" ]}`: {Count: math.MaxUint64, Shift: -5, Tags: []string{"x", "y"}},
		`{"parts":[{"id":"1"} , {"id":"2"}],"tags":[ ],"shift":0,"name":"a"}`:    {Name: "a", Tags: []string{}, Parts: []string{"1", "2"}},
	} {
		if got, err := decode(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", text, got, err, want)
		}
	}
}

// ReadObject rejects any input that could be a mistake, and the error names the field.
func TestReadObject_Refuses(t *testing.T) {
	for text, want := range map[string]string{
		``:                            "body is empty; send one JSON object with the fields name and optionally on, count",
		`[]`:                          "body must be one JSON object",
		`{}`:                          "name is missing; required: name",
		`{"name":"a"}{}`:              "body has extra data after",
		`{"name":"a","name":"b"}`:     "name is given twice",
		`{"name":"a","n\u0061me":""}`: "name is given twice",
		`{"Name":"a"}`:                `Name is not a field; did you mean "name"?`,
		`{"nam":"a"}`:                 "nam is not a field of this object; the fields are name",
		`{"":"a"}`:                    "body has a field without a name",
		`{"name":null}`:               "name must be a string, not null",
		`{"name":"a` + "\xff" + `"}`:  "name is not valid UTF-8",
		`{"name":"\ud800"}`:           "name has an unpaired UTF-16 surrogate",
		`{"name":"a" "on":true}`:      "body is not valid JSON at byte 12: a comma",
		`{"on":1}`:                    "on must be true or false, not a number",
		`{"count":0}`:                 "count must be a whole number from 1 to 18446744073709551615, not 0",
		`{"count":1.0}`:               "count must be a whole number from 1 to 18446744073709551615, not 1.0",
		`{"count":01}`:                "count is not valid JSON: 01 is not a number",
		`{"shift":-6}`:                "shift must be a whole number from -5 to 5, not -6",
		`{"shift":-0}`:                "shift must be a whole number from -5 to 5, not -0",
		`{"shift":1e0}`:               "shift must be a whole number from -5 to 5, not 1e0",
		`{"shift":+1}`:                "shift is not valid JSON",
		`{"shift":"1"}`:               "shift must be a whole number from -5 to 5, not a string",
		`{"tags":"x"}`:                "tags must be a list of strings, not a string",
		`{"tags":["x",1]}`:            "tags must be a list of strings",
		`{"tags":["x",]}`:             "tags is not valid JSON at byte 12: expected a value",
		`{"tags":["x"`:                "tags is not valid JSON at byte 12: the text is cut off",
		`{"tags":["x" "y"]}`:          "tags is not valid JSON at byte 13: a comma or a closing bracket is missing",
		`{"name" "a"}`:                "name is not valid JSON at byte 8: a colon is missing",
		`{"name":"a",}`:               "body is not valid JSON at byte 11: expected a field name in double quotes",
		`{holder:"a"}`:                "body is not valid JSON at byte 1: expected a field name in double quotes",
		`{name:"a"}`:                  "body is not valid JSON at byte 2: expected a field name in double quotes",
		`{{"name":"a"}}`:              "body is not valid JSON at byte 1: expected a field name in double quotes",
		`{"count":}`:                  "count is not valid JSON at byte 9: expected a value",
		`{"name":node1}`:              "name is not valid JSON at byte 9: expected a value",
		`{"on":True}`:                 "on is not valid JSON at byte 6: expected a value",
		`{"name":"C:\users"}`:         "name is not valid JSON at byte 11: invalid escape sequence; double a backslash",
		`{"count":+1}`:                "count is not valid JSON: +1 is not a number",
		`{"count": 1.000.000}`:        "count is not valid JSON: 1.000.000 is not a number",
		`{"parts":[]}`:                "parts is empty; it must have 1 to 2 objects",
		`{"parts":[{"id":"1"},{}]}`:   "parts[1].id is missing",
		`{"parts":[{"id":1}]}`:        "parts[0].id must be a string, not a number",
		`{"parts":[` + strings.Repeat(`{"id":"1"},`, 3): "parts has more than 2 objects",
		`{"parts":` + strings.Repeat(`[`, 100_000):      "parts[0] must be an object with the fields id, not an array",
	} {
		_, err := decode(text)
		if bad, ok := errors.AsType[*strictjson.FieldError](err); !ok || bad.Field == "" || !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%.80s:\ngot  %v\nwant %s", text, err, want)
		}
	}
}
