// Package conform checks the requests and answers that tests see against an OpenAPI 3.1 document.
//
// It is stricter than a client must be: a field, header or parameter that the document does not
// declare is a violation, and so is a value that x-extensible-enum does not list, or an error of the
// default answer whose status is below 400. A request is checked only if it was accepted.
//
// A [Checker] is safe for concurrent use, also from several synctest bubbles.
package conform
