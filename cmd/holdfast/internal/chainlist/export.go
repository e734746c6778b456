package chainlist

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
)

// This file reads what `chain list -o json` and `chain show -o json` print around the specs.

// keysOf returns the JSON keys of a struct.
func keysOf[T any]() map[string]bool {
	keys := map[string]bool{}
	for f := range reflect.TypeFor[T]().Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		keys[key] = true
	}
	return keys
}

// export is what a list has of the API's answers.
type export struct {
	stateKeys map[string]bool // of a chain, without id and spec
	pageKeys  map[string]bool // of a page, without chains
	next      string          // of the last page
}

func newExport() export {
	x := export{stateKeys: keysOf[api.Chain](), pageKeys: keysOf[api.ChainList]()}
	delete(x.stateKeys, "id")
	delete(x.stateKeys, "spec")
	delete(x.pageKeys, "chains")
	return x
}

// isExported reports whether a valid JSON object is a chain as the API returns it. In other objects,
// a key such as owner is a mistake.
func isExported(text string) bool {
	var spec, state bool
	_ = eachMember(text, func(key, _ string) error { // readObject reports the error
		spec = spec || key == "spec"
		state = state || key == "generation" || key == "revision" || key == "health" || key == "holders"
		return nil
	})
	return spec && state
}

// quoteConditions turns the conditions of an answer, which are as stored, into those of a request.
func quoteConditions(spec *api.Spec) {
	for _, list := range [][]string{spec.Require, spec.Prefer, spec.Near, spec.AntiAffinity, spec.Colocate} {
		for i, expr := range list {
			list[i] = condition.Quote(expr)
		}
	}
}

// openPage moves to the first chain of {"chains": [...]}, and reports whether that comes next.
func (x *export) openPage(c *cursor) bool {
	at := *c
	if !at.take("{") {
		return false
	}
	x.skipPageMembers(&at)
	if !at.take(`"chains"`, ":", "[") {
		return false
	}
	*c = at
	return true
}

// closePage moves past what follows the chains of a page.
func (x *export) closePage(c *cursor) error {
	c.take(",")
	x.skipPageMembers(c)
	if !c.take("}") {
		return fmt.Errorf(`expected } after the list of "chains", not %.20q`, trim(c.rest))
	}
	return nil
}

func (x *export) skipPageMembers(c *cursor) {
	for at := *c; at.take(`"`); *c = at {
		key, _, _ := strings.Cut(at.rest, `"`)
		if !x.pageKeys[key] || !at.take(key+`"`, ":") || !at.skipBlanks() {
			return
		}
		member := at.rest[:valueEnd(at.rest)]
		if checkJSON(member) != nil {
			return
		}
		if key == "next" {
			v, _ := valueOf(member) // null is empty
			x.next = v.text
		}
		at.advance(len(member))
		at.take(",")
	}
}
