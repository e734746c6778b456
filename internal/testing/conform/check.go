package conform

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"mime"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Checker collects the violations of one document. Create it with [New].
type Checker struct {
	doc        document
	mux        *http.ServeMux
	operations map[string]*operation // by pattern
	seed       maphash.Seed

	mu         sync.Mutex
	compiler   *jsonschema.Compiler
	compiled   map[string]*jsonschema.Schema
	valid      map[uint64]bool   // hashes of schema and body
	seen       map[string]int    // answers, by operation id and status
	violations map[string]string // the first of each operation, status and test
}

// New returns a Checker for a document in JSON.
func New(openAPI []byte) (*Checker, error) {
	c := &Checker{
		mux: http.NewServeMux(), operations: map[string]*operation{}, seed: maphash.MakeSeed(),
		compiler: jsonschema.NewCompiler(), compiled: map[string]*jsonschema.Schema{},
		valid: map[uint64]bool{}, seen: map[string]int{}, violations: map[string]string{},
	}
	err := c.load(openAPI)
	return c, err
}

// Err returns the violations so far, or nil.
func (c *Checker) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []error
	for _, key := range slices.Sorted(maps.Keys(c.violations)) {
		all = append(all, fmt.Errorf("%s violates the OpenAPI document: %s", key, c.violations[key]))
	}
	return errors.Join(all...)
}

// Answers returns how many answers were checked.
func (c *Checker) Answers() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	sum := 0
	for _, n := range c.seen {
		sum += n
	}
	return sum
}

// Unseen returns the successful answers of the document that have not occurred, such as
// "put-chain 201".
func (c *Checker) Unseen() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var unseen []string
	for _, op := range c.operations {
		for status := range op.Responses {
			if name := op.OperationID + " " + status; status < "400" && c.seen[name] == 0 {
				unseen = append(unseen, name)
			}
		}
	}
	slices.Sort(unseen)
	return unseen
}

// exchange is a request and its answer.
type exchange struct {
	test     string
	request  *http.Request
	sent     *recording
	status   int
	header   http.Header
	answered *recording
}

// check records the violations of an exchange. It ignores a request that matches no operation: the
// document has no web pages.
func (c *Checker) check(x *exchange) {
	_, pattern := c.mux.Handler(x.request)
	op := c.operations[pattern]
	if op == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	name := op.OperationID + " " + strconv.Itoa(x.status)
	c.seen[name]++
	err := c.checkAnswer(op, x)
	if x.status < http.StatusBadRequest {
		err = errors.Join(err, c.checkParameters(op, x.request), c.checkRequestBody(op, x))
	}
	if key := x.test + ": " + name; err != nil && c.violations[key] == "" {
		c.violations[key] = fmt.Sprintf("%s %.100s\n%.1000s", x.request.Method, x.request.URL.RequestURI(), err)
	}
}

// belongsToHTTP reports whether a header of an answer is for browsers or the connection, so that
// a document need not declare it.
func belongsToHTTP(name string) bool {
	return strings.HasPrefix(name, "Access-Control-") ||
		slices.Contains([]string{"Connection", "Content-Encoding", "Content-Length", "Content-Type", "Date", "Vary"}, name)
}

func (c *Checker) checkAnswer(op *operation, x *exchange) error {
	declared := c.response(op, x.status)
	if declared == nil {
		return errors.New("the status is not declared")
	}
	var errs []error
	undeclared := maps.Clone(x.header)
	for name, h := range declared.Headers {
		if h.Ref != "" {
			h = c.doc.Components.Headers[path.Base(h.Ref)]
		}
		undeclared.Del(name)
		errs = append(errs, c.checkValue("the answer's header "+name, h, x.header.Get(name)))
	}
	if ok := op.Responses["200"]; ok != nil && x.status >= http.StatusBadRequest {
		for name := range ok.Headers { // an error may come after they were set
			undeclared.Del(name)
		}
	}
	for name := range undeclared {
		if !belongsToHTTP(name) {
			errs = append(errs, fmt.Errorf("the answer's header %s is not declared", name))
		}
	}
	return errors.Join(append(errs, c.checkAnswerBody(declared, x))...)
}

// checkValue checks a parameter or header. An empty one counts as absent.
func (c *Checker) checkValue(name string, v *value, text string) error {
	if text == "" {
		if v.Required {
			return fmt.Errorf("%s is missing", name)
		}
		return nil
	}
	if err := c.validateText(v, text); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (c *Checker) checkAnswerBody(declared *response, x *exchange) error {
	body, whole := x.answered.bytes()
	if declared.Content == nil {
		if len(body) > 0 {
			return errors.New("the answer has a body, but none is declared")
		}
		return nil
	}
	kind, _, _ := mime.ParseMediaType(x.header.Get("Content-Type")) // "" is not declared
	m, ok := declared.Content[kind]
	switch {
	case !ok:
		return fmt.Errorf("the answer's Content-Type %q is not declared", kind)
	case m.Events != nil:
		return c.checkEvents(m.Events, body)
	case kind == "application/x-ndjson":
		return c.checkLines(m.Schema, body)
	case isJSON(kind) && whole && x.request.Method != http.MethodHead:
		return c.checkJSON("the answer", m.Schema, body)
	}
	return nil
}

func isJSON(contentType string) bool { return strings.Contains(contentType, "json") }

// checkLines checks the complete lines of a stream, each of which has the schema.
func (c *Checker) checkLines(schema json.RawMessage, stream []byte) error {
	for line := range bytes.Lines(stream) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break
		}
		if err := c.checkJSON("a line of the answer", schema, line); err != nil {
			return err
		}
	}
	return nil
}

// checkEvents checks the complete events of a stream.
func (c *Checker) checkEvents(schemas map[string]json.RawMessage, stream []byte) error {
	kind := ""
	for line := range bytes.Lines(stream) {
		if name, ok := bytes.CutPrefix(line, []byte("event: ")); ok {
			kind = string(bytes.TrimSpace(name))
		}
		data, ok := bytes.CutPrefix(line, []byte("data: "))
		if !ok || !bytes.HasSuffix(data, []byte("\n")) {
			continue
		}
		if schemas[kind] == nil {
			return fmt.Errorf("the event %q is not declared", kind)
		}
		if err := c.checkJSON("the event "+kind, schemas[kind], data); err != nil {
			return err
		}
	}
	return nil
}

// checkJSON validates a body, unless the same one has passed before.
func (c *Checker) checkJSON(name string, schema json.RawMessage, body []byte) error {
	key := maphash.Bytes(c.seed, schema) ^ maphash.Bytes(c.seed, body)
	if c.valid[key] {
		return nil
	}
	if err := c.validate(schema, body); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	c.valid[key] = true
	return nil
}

// checkParameters checks the query, and the headers that the operation declares. Any request may have
// other headers.
func (c *Checker) checkParameters(op *operation, r *http.Request) error {
	var errs []error
	undeclared := r.URL.Query()
	for _, p := range op.Parameters {
		switch p.In {
		case "query":
			errs = append(errs, c.checkValue("the parameter "+p.Name, p, undeclared.Get(p.Name)))
			undeclared.Del(p.Name)
		case "header":
			errs = append(errs, c.checkValue("the request's header "+p.Name, p, r.Header.Get(p.Name)))
		}
	}
	for name := range undeclared {
		errs = append(errs, fmt.Errorf("the parameter %s is not declared", name))
	}
	return errors.Join(errs...)
}

func (c *Checker) checkRequestBody(op *operation, x *exchange) error {
	body, whole := x.sent.bytes()
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff"))) // RFC 8259 lets a server ignore the mark
	if op.RequestBody == nil {
		if len(body) > 0 {
			return errors.New("a body was read, but none is declared")
		}
		return nil
	}
	m, isJSON := op.RequestBody.Content["application/json"]
	switch {
	case !isJSON || !whole || bytes.IndexByte(body, 0) >= 0: // the last is UTF-16
		return nil
	case len(body) > 0:
		return c.checkJSON("the request", m.Schema, body)
	case op.RequestBody.Required:
		return errors.New("the request has no body, but one is required")
	}
	return nil
}
