package simcluster

import (
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Field returns the field of a struct by its name in the API, such as moves_max. The
// value is invalid if the field does not exist. target is a pointer to the struct.
func Field(target any, key string) reflect.Value {
	name := strings.ReplaceAll(key, "_", "")
	return reflect.ValueOf(target).Elem().FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
}

// Set stores a value of JSON, or its text, in a field, and reports whether it fits. A
// list gets one more item; a label, a capability and a resource are written as key=value.
func Set(f reflect.Value, value any) bool {
	if !f.IsValid() {
		return false
	}
	text, isText := value.(string)
	number, isNumber := value.(float64)
	if isText {
		number, isNumber = ParseAmount(text)
	}
	switch f.Type() {
	case reflect.TypeFor[time.Duration](), reflect.TypeFor[placement.Time]():
		d, err := units.ParseDuration(text)
		f.SetInt(int64(d))
		return err == nil
	case reflect.TypeFor[placement.Score]():
		score, ok := placement.ScoreOf(number)
		f.SetInt(int64(score))
		return isNumber && ok
	case reflect.TypeFor[[]string]():
		f.Set(reflect.Append(f, reflect.ValueOf(text)))
		return isText
	case reflect.TypeFor[placement.Labels]():
		key, label, _ := strings.Cut(text, "=")
		f.Set(reflect.Append(f, reflect.ValueOf(placement.Label{Key: key, Value: label})))
		return isText
	case reflect.TypeFor[placement.Capabilities]():
		key, amount, _ := strings.Cut(text, "=")
		number, isNumber = ParseAmount(amount)
		f.Set(reflect.Append(f, reflect.ValueOf(placement.Capability{Key: key, Number: number, IsNumber: isNumber})))
		return isNumber
	case reflect.TypeFor[placement.Amount]():
		amount, err := placement.AmountOf(number)
		f.SetInt(int64(amount))
		return isNumber && err == nil
	case reflect.TypeFor[placement.Resources]():
		return addResource(f, text)
	}
	switch f.Kind() {
	case reflect.Pointer:
		f.Set(reflect.New(f.Type().Elem()))
		return Set(f.Elem(), value)
	case reflect.String:
		f.SetString(text)
		return isText
	case reflect.Bool:
		f.SetBool(text == "true")
		return text == "true" || text == "false"
	case reflect.Float64:
		f.SetFloat(number)
		return isNumber
	case reflect.Int, reflect.Int64:
		f.SetInt(int64(number))
		return isNumber && number == math.Trunc(number) && math.Abs(number) < 1<<62
	default:
		return false
	}
}

// addResource adds name=amount to a field of the type placement.Resources.
func addResource(f reflect.Value, text string) bool {
	name, amount, _ := strings.Cut(text, "=")
	number, isNumber := ParseAmount(amount)
	more, err := placement.ResourcesOf(map[string]float64{name: number})
	list, _ := reflect.TypeAssert[placement.Resources](f)
	f.Set(reflect.ValueOf(list.Add(more, 1)))
	return isNumber && err == nil
}

// ParseAmount reads a number or a size from 0 to 2^62: 4096, 1,000, 100MB, 1.5GiB.
func ParseAmount(text string) (float64, bool) {
	n, err := units.ParseAmount(text)
	if whole, wrong := units.ParseInt(text); wrong == nil {
		n, err = float64(whole), nil
	}
	return n, err == nil && n >= 0 && n <= 1<<62
}
