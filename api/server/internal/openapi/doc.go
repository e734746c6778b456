// Package openapi writes the OpenAPI document of the HTTP API, in the versions 3.1 and 3.0, from a
// description of its operations. It does not serve or validate anything, and has no shared state.
//
// Schemas follow from the Go types of package api, as encoding/json treats them:
//
//   - A field of an answer is required unless it is omitted when empty. Pointers and the types that
//     encode their zero value as null are nullable. A list or map is not, unless its field has the tag
//     nullable:"true". Later versions may add fields.
//   - A field of a request is required unless it is omitted when empty or has the tag required:"false".
//     An optional field is nullable. Unknown fields are refused.
//   - A type that occurs in both has the looser rule of each.
//
// Descriptions are the comments of package api, which `make golden` copies to comments.json. If the
// comment of a text field lists its values, as in "zone, rack", they become x-extensible-enum. They do
// not become enum, because a generated client would then fail on the first value that is added.
package openapi
