// Package server is a part of a Holdfast node: it serves the HTTP API of one node: the routes under
// /v1, the event stream, and the pages for probes, metrics and profiles.
//
// The handlers read views of the replicated state and change it with proposed operations.
// They get what they need of the node through small interfaces: [State], [Writer],
// [Leadership], [Decider], [Operator] and [Content].
//
// A request that needs the leader is answered here if this node is the leader. Otherwise it
// is forwarded, at most once, over the node port (see http_forward.go). Contents are the
// exception: their bytes never pass through the leader.
//
// JSON is decoded strictly: unknown fields, parameters and types are refused by name. Every
// error answer is an [api.Problem], also after a panic.
//
// All functions may be called from any goroutine. The package logs nothing; defects are
// reported to [Config.OnError]. The tests run the real handlers over a real state machine;
// one golden file per type pins the JSON (update them with -update).
//
// The files routes_* have the handlers, http_* what all requests share, and metrics* the collectors. The
// others compute what several routes show.
//
// To run a node in your program, use package agent.
package server
