package conform

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

const sample = `{
"paths": {"/things/{id}": {"put": {
	"operationId": "put-thing",
	"parameters": [{"name": "limit", "in": "query", "schema": {"type": "integer"}}],
	"requestBody": {"required": true, "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Thing"}}}},
	"responses": {
		"200": {"content": {
			"application/json": {"schema": {"$ref": "#/components/schemas/Thing"}},
			"text/event-stream": {"x-events": {"thing": {"$ref": "#/components/schemas/Thing"}}}
		}},
		"204": {},
		"default": {"headers": {"Code": {"required": true, "schema": {"type": "string"}}}}
	}
}}},
"components": {"schemas": {"Thing": {
	"type": "object", "required": ["size"],
	"properties": {"size": {"type": "integer"}, "color": {"type": "string", "x-extensible-enum": ["red"]}}
}}}}`

type fake struct {
	query, sent  string
	status       int
	header, kind string
	body         string
}

func (f fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", f.kind)
	if f.header != "" {
		w.Header().Set(f.header, "x")
	}
	w.WriteHeader(f.status)
	io.WriteString(w, f.body+"\n")
}

func (f fake) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	return w.Result(), nil
}

// Each kind of violation is reported, by the handler and by the transport, and a true answer is not.
func TestViolations(t *testing.T) {
	for want, change := range map[string]func(*fake){
		"":                                func(*fake) {},
		"got null, want integer":          func(f *fake) { f.body = `{"size":null}` },
		"missing property 'size'":         func(f *fake) { f.body = `{}` },
		"additional properties 'weight'":  func(f *fake) { f.body = `{"size":1,"weight":2}` },
		"must be one of":                  func(f *fake) { f.body = `{"size":1,"color":"blue"}` },
		"status is not declared":          func(f *fake) { f.status = http.StatusCreated },
		`"text/plain" is not declared`:    func(f *fake) { f.kind = "text/plain" },
		"header Etag is not declared":     func(f *fake) { f.header = "ETag" },
		"header Code is missing":          func(f *fake) { f.status = http.StatusConflict },
		"has a body, but none":            func(f *fake) { f.status, f.header = http.StatusConflict, "Code" },
		`event "other" is not declared`:   func(f *fake) { f.kind, f.body = "text/event-stream", "event: other\ndata: {}\n" },
		"the event thing":                 func(f *fake) { f.kind, f.body = "text/event-stream", "event: thing\ndata: {}\n" },
		"the request: ":                   func(f *fake) { f.sent = `{"size":"1"}` },
		"no body, but one is required":    func(f *fake) { f.sent = "" },
		"the parameter limit":             func(f *fake) { f.query = "?limit=many" },
		"parameter after is not declared": func(f *fake) { f.query = "?after=a" },
	} {
		f := fake{query: "?limit=1", sent: `{"size":1}`, status: http.StatusOK, kind: "application/json", body: `{"size":1,"color":"red"}`}
		change(&f)
		c, err := New([]byte(sample))
		if err != nil {
			t.Fatal(err)
		}
		request := func() *http.Request {
			return httptest.NewRequest(http.MethodPut, "/things/a"+f.query, strings.NewReader(f.sent))
		}
		c.Handler("handler", f).ServeHTTP(httptest.NewRecorder(), request())
		resp, err := c.Transport("transport", f).RoundTrip(request())
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		switch err := c.Err(); {
		case want != "" && (err == nil || strings.Count(err.Error(), want) != 2):
			t.Errorf("want %q twice, got %v", want, err)
		case want == "" && (err != nil || !slices.Equal(c.Unseen(), []string{"put-thing 204"})):
			t.Errorf("a true answer: %v; unseen: %q", err, c.Unseen())
		}
	}
}
