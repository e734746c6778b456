package yamlfile

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/near"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// Decode stores v in what target points to, whose type says how scalars are read.
//
// The keys of a struct are the json tags of its fields, in any letter case. Other keys are errors, and
// a field whose value is [Value.Null] stays as it is. A type may read its scalar itself, as an
// [encoding.TextUnmarshaler]. An interface gets a string, or a []any or map[string]any of them.
//
// An error has the line and the path of the key. It quotes a value only where a number, a boolean or a
// TextUnmarshaler is wanted, because files of text may contain secrets.
func (v *Value) Decode(target any) error { return v.decode(reflect.ValueOf(target).Elem(), "") }

func (v *Value) decode(to reflect.Value, path string) error {
	if to.Kind() == reflect.Pointer {
		to.Set(reflect.New(to.Type().Elem()))
		to = to.Elem()
	}
	custom, isCustom := reflect.TypeAssert[encoding.TextUnmarshaler](to.Addr())
	want := Scalar
	switch kind := to.Kind(); {
	case isCustom:
	case kind == reflect.Interface:
		return v.decodeAny(to, path)
	case kind == reflect.Slice:
		want = List
	case kind == reflect.Map, kind == reflect.Struct:
		want = Mapping
	}
	var err error
	switch {
	case want != Scalar && v.Null():
	case want != v.Kind:
		err = fmt.Errorf("want %v, got %v", want, v.Kind)
	case want == List:
		return v.decodeList(to, path)
	case want == Mapping && to.Kind() == reflect.Map:
		return v.decodeMap(to, path)
	case want == Mapping:
		return v.decodeStruct(to, path)
	case isCustom:
		err = custom.UnmarshalText([]byte(v.Text))
	default:
		err = setScalar(to, v.Text)
	}
	return at(v.Line, path, err)
}

// at adds a place to an error, if there is one.
func at(line int, path string, err error) error {
	switch {
	case err == nil:
		return nil
	case path == "":
		return fmt.Errorf("line %d: %w", line, err)
	}
	path = strings.TrimPrefix(path, ".")
	if quoted := strconv.Quote(path); quoted[1:len(quoted)-1] != path {
		path = quoted
	}
	return fmt.Errorf("line %d: %.200s: %w", line, path, err)
}

func (v *Value) decodeAny(to reflect.Value, path string) error {
	kind := reflect.TypeFor[string]()
	switch v.Kind {
	case List:
		kind = reflect.TypeFor[[]any]()
	case Mapping:
		kind = reflect.TypeFor[map[string]any]()
	case Scalar:
	}
	value := reflect.New(kind).Elem()
	err := v.decode(value, path)
	to.Set(value)
	return err
}

func (v *Value) decodeList(to reflect.Value, path string) error {
	to.Set(reflect.MakeSlice(to.Type(), len(v.Items), len(v.Items)))
	for i, item := range v.Items {
		if err := item.decode(to.Index(i), path+"["+strconv.Itoa(i)+"]"); err != nil {
			return err
		}
	}
	return nil
}

func (v *Value) decodeMap(to reflect.Value, path string) error {
	to.Set(reflect.MakeMap(to.Type()))
	for _, f := range v.Fields {
		value := reflect.New(to.Type().Elem()).Elem()
		if err := f.Value.decode(value, fmt.Sprintf("%s.%.80s", path, f.Key)); err != nil {
			return err
		}
		to.SetMapIndex(reflect.ValueOf(f.Key), value)
	}
	return nil
}

func (v *Value) decodeStruct(to reflect.Value, path string) error {
	if len(v.Fields) == 0 {
		return nil
	}
	var keys []string
	var places [][]int
	for _, field := range reflect.VisibleFields(to.Type()) {
		if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); key != "" {
			keys, places = append(keys, key), append(places, field.Index)
		}
	}
	lines := make([]int, len(keys))
	for _, f := range v.Fields {
		i := slices.IndexFunc(keys, func(key string) bool { return strings.EqualFold(key, f.Key) })
		if i < 0 {
			advice := cmp.Or(near.Hint(f.Key, keys), ": use "+strings.Join(keys, ", "))
			return at(f.Line, path, fmt.Errorf("unknown field %.24q%s", f.Key, advice))
		}
		if lines[i] != 0 {
			return repeated(f, lines[i])
		}
		if lines[i] = f.Line; f.Value.Null() {
			continue
		}
		if err := f.Value.decode(to.FieldByIndex(places[i]), path+"."+keys[i]); err != nil {
			return err
		}
	}
	return nil
}

func setScalar(to reflect.Value, text string) (err error) {
	switch {
	case to.Kind() == reflect.String:
		to.SetString(text)
	case to.Kind() == reflect.Bool:
		var b bool
		b, err = units.ParseBool(text)
		to.SetBool(b)
	case to.CanInt():
		var n int64
		n, err = units.ParseInt(Decimal(text))
		to.SetInt(n)
	case to.CanUint():
		var n uint64
		n, err = units.ParseUint(Decimal(text))
		to.SetUint(n)
	default:
		var f float64
		f, err = units.ParseFraction(Decimal(text))
		to.SetFloat(f)
	}
	return err
}
