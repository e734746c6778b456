package fsm

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/holdfast-cluster/holdfast/placement"
)

// fieldBytesMax limits the text of one field in an audit record, because the audit log is part of the
// replicated state.
const fieldBytesMax = 1024

// jsonObject is a JSON object under construction. The empty object is "{}".
type jsonObject struct{ text strings.Builder }

func (f *jsonObject) add(name, value string) {
	if len(value) > fieldBytesMax {
		value = fmt.Sprintf(`"(%d bytes)"`, len(value))
	}
	if f.text.Len() > 0 {
		f.text.WriteByte(',')
	}
	f.text.WriteString(quoted(name, strconv.Quote))
	f.text.WriteByte(':')
	f.text.WriteString(value)
}

func (f *jsonObject) String() string { return "{" + f.text.String() + "}" }

// fieldDiff has the fields in which two objects differ, with the names that the API uses:
// MinReady is min_ready. It compares any struct, so a new field of a chain, a node or the
// cluster appears in the audit by itself.
type fieldDiff struct{ before, after jsonObject }

// compare adds the differences between two structs of the same type. A field that is empty
// on both sides of a creation or removal is left out.
func (d *fieldDiff) compare(before, after reflect.Value, created, removed bool) {
	for i := range before.NumField() {
		x, y := before.Field(i), after.Field(i)
		if identical(x, y) {
			continue
		}
		name := before.Type().Field(i).Name
		if name == "Config" || name == "Spec" || name == "Settings" {
			d.compare(derefOrZero(x), derefOrZero(y), created, removed)
			continue
		}
		if isInternalField(before.Type(), name) || reflect.DeepEqual(x.Interface(), y.Interface()) {
			continue
		}
		if !created {
			d.before.add(fieldName(name), fieldValue(name, x))
		}
		if !removed {
			d.after.add(fieldName(name), fieldValue(name, y))
		}
	}
}

// identical is a fast check, without allocations, for whether two fields are equal. If it returns false,
// they may still be equal.
func identical(x, y reflect.Value) bool {
	switch x.Kind() {
	case reflect.Slice, reflect.Map, reflect.Interface:
		return x.IsNil() && y.IsNil()
	case reflect.Struct, reflect.Array, reflect.Func:
		return false
	default:
		return x.Equal(y)
	}
}

// derefOrZero returns the struct that v is or points to, or an empty one for a nil pointer.
func derefOrZero(v reflect.Value) reflect.Value {
	switch {
	case v.Kind() != reflect.Pointer:
		return v
	case v.IsNil():
		return reflect.New(v.Type().Elem()).Elem()
	}
	return v.Elem()
}

// addDiff adds the differences between two objects, of which one may be nil.
func addDiff[T any](d *fieldDiff, before, after *T) {
	if before == after {
		return
	}
	created, removed := before == nil, after == nil
	if created {
		before = new(T)
	}
	if removed {
		after = new(T)
	}
	d.compare(reflect.ValueOf(before).Elem(), reflect.ValueOf(after).Elem(), created, removed)
}

// isInternalField reports whether a field of a chain, a node or a view says nothing about what
// an operator did: it is derived, a counter, an identity, or reported by nodes.
func isInternalField(of reflect.Type, name string) bool {
	switch name {
	case "Uses":
		return of == reflect.TypeFor[placement.View]() // an operator does set Spec.Uses
	case "ID", "Revision", "Generation", "Index", "Term", "Now", "ConfigGeneration", "OpenMoves", "Forced",
		"Chains", "Nodes", "Usages", "Held", "Owners", "OwnedBy", "Leases", "LeaseMax", "Loads",
		"Holders", "Moves", "LastRebalance", "LastConstraint", "ReturnBans", "LastDecision", "EverReady", "Failures",
		"Content", "Backoffs", "AwaitsContent", "Foreign", "LastResort", "AbandonedEpoch", "AdoptedNode", "GivenUpEpoch",
		"Instance", "Incarnation", "Process", "Inventoried", "Since", "Unreachable", "OperatorChangedAt", "Falls",
		"FailedPulls", "Listed", "Addresses", "Capabilities", "NoSpace", "Version", "FeatureLevel",
		"Absence", "Drain", "Surveyed",
		"Pools", "Members", "Workers", "PoolsHeld", "FormerPoolChains", "PoolOwners", "NodeProcesses", "Created",
		"Starting", "Holds", "Crashes", "Losses", "LeasesStretched", "OwnerScore",
		"Averages", "Assigned", "PullRate", "CrawlsUntil", "Relief", "Arrivals", "Intake", "Scores":
		return true
	}
	return false
}

// fieldName returns the API's name of a field.
func fieldName(name string) string {
	var out strings.Builder
	letters := []rune(name)
	for i, c := range letters {
		if i > 0 && unicode.IsUpper(c) && (unicode.IsLower(letters[i-1]) || i+1 < len(letters) && unicode.IsLower(letters[i+1])) {
			out.WriteByte('_')
		}
		out.WriteRune(unicode.ToLower(c))
	}
	return out.String()
}

// fieldValue returns a field's value in JSON, as the API shows it.
func fieldValue(name string, v reflect.Value) string {
	switch name { // for these, zero means the default
	case "DiskFull":
		return fmt.Sprint(cmp.Or(v.Float(), placement.DiskFullDefault))
	case "EvictShare":
		return fmt.Sprint(cmp.Or(v.Float(), 1))
	case "BalanceResources":
		return fieldValue("", reflect.ValueOf(strings.Split(cmp.Or(v.String(), placement.BalanceResourcesDefault), ",")))
	}
	switch x := v.Interface().(type) {
	case time.Duration, placement.Quota:
		return strconv.Quote(fmt.Sprint(x))
	case placement.Time:
		if x == placement.Never {
			return "null"
		}
		return strconv.FormatFloat(time.Duration(x).Seconds(), 'f', 3, 64)
	case placement.Score:
		return scoreText(x)
	case placement.Labels:
		var all jsonObject
		for _, l := range x {
			all.add(l.Key, jsonText(l.Value))
		}
		return all.String()
	case placement.Amount:
		return x.Decimal()
	case placement.Resources:
		var all jsonObject
		for _, r := range x {
			all.add(r.Name, r.Amount.Decimal())
		}
		return all.String()
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return "null"
		}
		return fieldValue(name, v.Elem())
	case reflect.String:
		if v.Len() == 0 {
			return "null"
		}
		return jsonText(v.String())
	case reflect.Struct:
		if v.IsZero() {
			return "null"
		}
		var all jsonObject
		for i := range v.NumField() {
			// Skip zero fields, so that a newer build with additional fields produces the same text.
			if field := v.Type().Field(i).Name; !v.Field(i).IsZero() {
				all.add(fieldName(field), fieldValue(field, v.Field(i)))
			}
		}
		return all.String()
	case reflect.Slice:
		list := make([]string, v.Len())
		for i := range list {
			list[i] = fieldValue(name, v.Index(i))
		}
		return "[" + strings.Join(list, ",") + "]"
	case reflect.Int64:
		if name == "Weight" { // of a chain, in millionths
			return scoreText(placement.Score(v.Int()))
		}
	default:
	}
	return fmt.Sprint(v.Interface())
}

func scoreText(s placement.Score) string {
	if s == placement.NoScore {
		return "null"
	}
	return strconv.FormatFloat(s.Float(), 'f', -1, 64)
}

// quoted returns a text in quotes. It calls quote only if a character may need an escape.
func quoted(s string, quote func(string) string) string {
	special := func(r rune) bool { return r < ' ' || r > '~' || strings.ContainsRune(`"\<>&`, r) }
	if strings.ContainsFunc(s, special) {
		return quote(s)
	}
	return `"` + s + `"`
}

func jsonText(s string) string { return quoted(s, marshalText) }

func marshalText(s string) string {
	text, err := json.Marshal(s)
	if err != nil {
		panic(err) // a string always has an encoding
	}
	return string(text)
}
