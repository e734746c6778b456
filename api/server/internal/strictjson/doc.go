// Package strictjson decodes the bodies of requests. It refuses unknown fields, wrong types, trailing
// data and what is past a limit. Its errors are of type [api.Problem], and name the field.
//
// [Check] estimates the memory of the result before anything is decoded; the caller reserves it.
//
// All functions may be called from any goroutine.
package strictjson
