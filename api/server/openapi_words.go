package server

import (
	"net/http"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/openapi"
)

// This file has the parameters, headers and errors that several routes of the OpenAPI document share.

// queryParameter returns the type of a query parameter, and the description that it has unless its
// route has another one.
func queryParameter(name string) openapi.Value {
	v := openapi.Value{Name: name, In: "query"}
	switch name {
	case "consistency":
		v.Enum = []string{api.Stale, api.FromLeader, api.Linearizable}
		v.Description = "consistency of the read; default leader"
	case "revision":
		v.Type, v.Description = "integer", "wait until the state is newer than this revision"
	case "wait":
		v.Description = "how long to wait at most, such as 30s"
	case "timeout":
		v.Description = "how long to wait for the cluster; default 5s"
	case "reason":
		v.Description = "reason of the change"
	case "prefix":
		v.Description = "only chains whose id has this prefix"
	case "pool":
		v.Description = "only what belongs to this pool; -: to none"
	case "chain":
		v.Description = "only this chain"
	case "limit":
		v.Type = "integer"
	case "vacant":
		v.Type = "boolean"
	case "keep":
		v.Type, v.Description = "boolean", "keep the replaced content for delete_grace"
	case "foreign":
		v.Enum, v.Description = []string{"0", "1"}, "1: accept a snapshot of another cluster"
	case "leader":
		v.Enum, v.Description = []string{"0", "1"}, "1: fail unless a leader is known"
	}
	return v
}

// header returns a header of a request or an answer whose value is a text.
func header(name, description string) openapi.Value {
	return openapi.Value{Name: name, In: "header", Description: description}
}

func idempotencyKey() openapi.Value {
	return header(api.HeaderIdempotencyKey, "a unique text: a retry with the same key is not applied again, and gets the first answer")
}

// generationTag returns the ETag of a chain or the configuration.
func generationTag() []openapi.Value {
	return []openapi.Value{header("ETag", `the generation in quotes, such as "7", for If-Match`)}
}

// conditionHeaders returns the conditions of a route whose resource has an ETag.
func (r *route) conditionHeaders() []openapi.Value {
	out := []openapi.Value{header("If-Match", "fail with 412 unless the resource has one of these ETags; *: unless it exists")}
	switch {
	case r.path == poolPath: // only its PUT takes If-None-Match, and only *
	case r.method != http.MethodGet:
		return append(out, header("If-None-Match", "fail with 412 if the resource has one of these ETags; *: if it exists, for a chain with 409"))
	case slices.Contains(r.doc.statuses, http.StatusNotModified):
		return append(out, header("If-None-Match", "answer 304 if the resource has one of these ETags"))
	}
	return out
}

func contentTag() openapi.Value { return header("ETag", "the SHA-256 of the content, in quotes") }

func cacheHeaders() []openapi.Value {
	return []openapi.Value{header("Cache-Control", "whether a cache may keep the answer")}
}

// stateHeaders returns the headers that stamp sets.
func stateHeaders() []openapi.Value {
	return []openapi.Value{
		{Name: api.HeaderRevision, Type: "integer", Description: "revision of the state that was read, or that includes the write"},
		{Name: api.HeaderLineage, Description: "the history that the revision belongs to; a restore begins a new one"},
		{Name: api.HeaderKnownLeader, Type: "boolean", Description: "whether the answering node knows a leader"},
		{Name: api.HeaderLastContact, Description: "time since the answering node heard from the leader, such as 12ms"},
		{Name: api.HeaderForwarded, Description: "only if the node has passed the request on to the leader: its id"},
		{Name: api.HeaderStale, Description: "only if no leader confirms the state: unconfirmed, or expired after a lease"},
	}
}

// problemDocs describes the error answers, by status. 0 stands for all others.
func problemDocs() map[int]openapi.Problem {
	code := openapi.Value{Name: api.HeaderCode, Required: true, Description: "the code of the problem"}
	problem := func(text string, headers ...openapi.Value) openapi.Problem {
		return openapi.Problem{Description: text, Headers: slices.Concat(headers, cacheHeaders(), stateHeaders(), []openapi.Value{code})}
	}
	retry := openapi.Value{Name: "Retry-After", Type: "integer", Description: "seconds to wait before a retry"}
	return map[int]openapi.Problem{
		0:                                       problem("Any other error.", retry),
		http.StatusBadRequest:                   problem("The request is invalid; field names the part."),
		http.StatusUnauthorized:                 problem("The token is missing or unknown.", header("WWW-Authenticate", "Bearer")),
		http.StatusForbidden:                    problem("The caller's role is too low, or the request may come from another site."),
		http.StatusNotFound:                     problem("The chain, node or pool does not exist."),
		http.StatusConflict:                     problem("The present state does not allow the change."),
		http.StatusGone:                         problem("The session has ended: the worker owns nothing."),
		http.StatusLengthRequired:               problem("An upload needs a Content-Length."),
		http.StatusPreconditionFailed:           problem("A condition of the request does not hold."),
		http.StatusRequestEntityTooLarge:        problem("The request exceeds a limit."),
		http.StatusRequestedRangeNotSatisfiable: problem("The range is outside of the content.", contentHeaders()...),
		http.StatusMisdirectedRequest:           problem("Only the node in the field node can answer."),
		http.StatusUnprocessableEntity:          problem("The idempotency key was used for another request."),
		http.StatusTooManyRequests:              problem("The node is busy: retry.", retry),
		http.StatusServiceUnavailable:           problem("The cluster cannot answer now. Retry a write with the same idempotency key.", retry),
		http.StatusInsufficientStorage:          problem("There is no space left."),
	}
}

func contentHeaders() []openapi.Value {
	return []openapi.Value{
		contentTag(),
		header("Accept-Ranges", "bytes"),
		header("Content-Range", "with Range: the part that is sent, and the size of the content"),
	}
}

// chainDoc describes a route that answers with a chain.
func chainDoc(statuses ...int) routeDoc {
	d := routeDoc{statuses: statuses, gives: generationTag()}
	if slices.Contains(statuses, http.StatusCreated) {
		d.gives = append(d.gives, header("Location", "with 201: the new chain, relative to the request"))
	}
	return d
}

func putChainDoc() routeDoc {
	d := chainDoc(http.StatusOK, http.StatusCreated)
	d.text = "The body may be the answer of a GET: its read-only fields are ignored."
	d.needsBody = true
	return d
}

// needsReason is said of the routes that destroy data.
const needsReason = "A reason is required, in the body or the query."

func batchDoc() routeDoc {
	return routeDoc{
		text:      "The answer has a result for each item, and is 200 even if some were refused.",
		needsBody: true,
		takes:     []openapi.Value{header("If-None-Match", "*: refuse the items whose chain exists")},
	}
}

func probeDoc() routeDoc {
	return routeDoc{media: openapi.Text, problems: []int{http.StatusServiceUnavailable}}
}

func readyDoc() routeDoc {
	doc := probeDoc()
	doc.gives = []openapi.Value{header(api.HeaderKnownLeader, "whether the node knows a leader, also if it is not ready")}
	return doc
}

func configDoc() routeDoc { return routeDoc{needsBody: true, gives: generationTag()} }

func getContentDoc() routeDoc {
	return routeDoc{
		media:    openapi.Binary,
		statuses: []int{http.StatusOK, http.StatusPartialContent, http.StatusNotModified},
		problems: []int{http.StatusRequestedRangeNotSatisfiable},
		takes: []openapi.Value{
			header("Range", "one range, such as bytes=0-99"),
			header("If-Range", "send the range only if the content has this ETag, and else all of it"),
		},
		gives: append(contentHeaders(), header("X-Content-Type-Options", "nosniff")),
	}
}

func putContentDoc() routeDoc {
	return routeDoc{
		text:   "The answer comes when enough holders have the bytes on disk.",
		upload: true, answer: api.ContentPut{},
		problems: []int{http.StatusConflict, http.StatusLengthRequired, http.StatusUnprocessableEntity, http.StatusInsufficientStorage},
		takes: []openapi.Value{
			idempotencyKey(),
			{Name: api.HeaderOwnerToken, In: "header", Type: "integer", Description: "the owner's token; required if the chain has an owner"},
		},
		gives: []openapi.Value{contentTag()},
	}
}

func getSnapshotDoc() routeDoc {
	return routeDoc{media: openapi.Binary, gives: []openapi.Value{header(api.HeaderCluster, "id of the cluster that the snapshot belongs to")}}
}

func putSnapshotDoc() routeDoc {
	return routeDoc{
		upload: true, answer: api.Restored{},
		problems: []int{http.StatusLengthRequired, http.StatusPreconditionFailed},
		takes: []openapi.Value{
			{Name: api.HeaderConfirm, In: "header", Required: true, Description: "id of the cluster whose state is replaced"},
			header(api.HeaderLineage, "fail with 412 unless the cluster still has this lineage"),
		},
	}
}

func eventsDoc() routeDoc {
	return routeDoc{
		text: "The data of an event is JSON, by its kind: chain has a Chain, node a Node, move a Move, pool a Pool " +
			"and worker a Worker, or a Change if that no longer exists; decision has a Decision, config a Config " +
			"and reset a Reset. " +
			"A node that knows no leader ends the stream after some seconds, unless consistency is stale.",
		media: openapi.Events,
		gives: []openapi.Value{header("X-Accel-Buffering", "no: a proxy must pass each event on at once")},
		takes: []openapi.Value{header(api.HeaderLastEventID, "continue after this event; if it is no longer known, the stream begins with a reset")},
	}
}
