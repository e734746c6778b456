package server

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/strictjson"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/internal/testing/allocated"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A body means the same with a byte order mark, in UTF-16, and with whole numbers in any notation.
func TestBodiesAsProgramsWriteThem(t *testing.T) {
	_, s := newBackend(t).serve("n1")
	const text = `{"spec":{"desired":2,"size_bytes":1000000000,"labels":{"who":"müller 😀 \\ud800"}}}`
	encode := func(order binary.AppendByteOrder, text string) string {
		var out []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			out = order.AppendUint16(out, unit)
		}
		return string(out)
	}
	for i, body := range []string{
		"\ufeff" + text, encode(binary.LittleEndian, "\ufeff"+text+"\r\n"), encode(binary.BigEndian, text),
		strings.NewReplacer(":2,", ":2.0,", "1000000000", "1E+09", "😀", `\ud83d\ude00`, "who", `wh\u006f`).Replace(text),
	} {
		got := into[api.Chain](t, ask(t, s, http.MethodPut, fmt.Sprint("/v1/chains/c", i), body), http.StatusCreated).Spec
		if *got.Desired != 2 || *got.SizeBytes != 1e9 || got.Labels["who"] != `müller 😀 \ud800` {
			t.Errorf("%q became %+v", body, got)
		}
	}
	if got := into[api.Config](t, ask(t, s, http.MethodPatch, "/v1/config", "\ufeff"+`{"moves_max":70.0}`), http.StatusOK); got.MovesMax != 70 {
		t.Errorf("moves_max is %d", got.MovesMax)
	}
}

// What would be stored as another text or number is refused.
func TestGarbledTextIsRefused(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	for body, field := range map[string]string{
		"{\"spec\":{\"labels\":{\"a\":\"m\xfcller\"}}}": "body",
		`{"spec":{"labels":{"a":"\ud83d"}}}`:            "spec.labels.a",
		`{"spec":{"labels":{"\ude00\ud83d":"a"}}}`:      "spec.labels",
		`{"spec":{"labels":{"a":"1","\u0061":"2"}}}`:    "spec.labels.a",
		`{"spec":{},"reason":"\ud83d\n"}`:               "reason",
		`{"spec":{"desired":2.5}}`:                      "spec.desired",
		`{"spec":{"desired":2.00000000000000000001}}`:   "spec.desired",
		`{"spec":{"size_bytes":1e999999}}`:              "spec.size_bytes",
		`{"spec":{"cooldown":60.0}}`:                    "spec.cooldown",
	} {
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/c", body), api.Invalid, field)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/c?reason=m%FCller", `{}`), api.Invalid, "reason")
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/c", `{}`, api.HeaderIdempotencyKey, "\xfc"), api.Invalid, api.HeaderIdempotencyKey)
	if b.m.View().Chains.Len() > 0 {
		t.Error("a chain was created")
	}
}

// A body that is past a limit is refused by name, with less memory than a few copies of it.
func TestLimitsComeBeforeDecoding(t *testing.T) {
	var keys strings.Builder
	for i := range 60_000 {
		fmt.Fprintf(&keys, `"%d":"",`, i)
	}
	for _, c := range []struct {
		into any
		body string
		want string
	}{
		{new(api.BatchPut), `{"chains":[` + strings.Repeat(`{},`, 100_000) + `{}]}`, fmt.Sprint("chains: 100001 given, at most ", api.BatchChainsMax)},
		{new(api.BatchPut), `{"chains":[{"spec":{"labels":{` + keys.String() + `"":""}}}]}`, "labels: 60001 given, at most 10000"},
		{new(api.BatchPut), `{"chains":[{"spec":{"near":[` + strings.Repeat(`1,`, 100_000) + `1]}}]}`, "near: 100001 given"},
		{new(chainPut), `{"moves":` + strings.Repeat(`[`, 500_000), "at most 32 levels"},
		{new(api.Reports), `{"reports":[` + strings.Repeat(`{},`, 700_000) + `{}]}`, "at most 192 MiB"},
	} {
		var err error
		body := []byte(c.body)
		used := allocated.Bytes(func() { err = strictjson.Decode(body, c.into, false, new(strictjson.Fields)) })
		if err == nil || !strings.Contains(err.Error(), c.want) || used > uint64(4*len(body)) {
			t.Errorf("%.40s: %v, after allocating %d bytes; want %q", body, err, used, c.want)
		}
	}
}

// Large bodies wait for each other, but neither small ones nor reports wait for them.
func TestLargeBodiesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newBackend(t).serve("n1")
		batch := `{"chains":[` + strings.Repeat(`{"id":"a"},`, 100) + `{"id":"a"}]}`
		s.decoded.acquire(t.Context(), s.decoded.max)
		refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains:batch", batch), api.Overloaded, "")
		into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{}}`), http.StatusCreated)
		if w := ask(t, s, http.MethodPost, "/v1/nodes/n1/reports", `{"reports":[`+strings.Repeat(`{},`, 500)+`{}]}`); w.Code == http.StatusTooManyRequests {
			t.Errorf("reports: %s", w.Body)
		}
		time.AfterFunc(time.Second, func() { s.decoded.release(s.decoded.max) })
		into[api.BatchResults](t, ask(t, s, http.MethodPost, "/v1/chains:batch", batch), http.StatusOK)
		if s.decoded.used != 0 || s.decodedOwn.used != 0 {
			t.Errorf("%d and %d bytes are still reserved", s.decoded.used, s.decodedOwn.used)
		}
	})
}

// A page of large chains ends early, and the next one has the rest.
func TestPagesEndAtTheirBytes(t *testing.T) {
	b := newBackend(t)
	var spec placement.Spec
	for i := range placement.LabelsMax {
		spec.Labels = append(spec.Labels, placement.Label{Key: fmt.Sprintf("%0256d", i), Value: strings.Repeat("x", 256)})
	}
	fit, since := int(limits.PageSpecBytes/fsm.SpecMemory(&spec))+1, b.m.View().Revision
	for i := range fit + 2 {
		b.must(fsm.NewPutChain(placement.ChainID(fmt.Sprint("c", i)), spec))
	}
	_, s := b.serve("n1")
	v := b.m.View()
	page := listChains(v, status.Known{}, &chainsRead{}, chainFilter{}, api.LimitMax, "", false)
	rest := listChains(v, status.Known{}, &chainsRead{PageParams: PageParams{After: string(page.Next)}}, chainFilter{}, api.LimitMax, "", false)
	changes := s.collect(&exchange{}, v, true, chainFilter{}, "", uint64(since), api.LimitMax)
	later := s.collect(&exchange{}, v, true, chainFilter{}, "", changes.Revision, api.LimitMax)
	if got := [4]int{len(page.Chains), len(rest.Chains), len(changes.Chains), len(later.Chains)}; got != [4]int{fit, 2, fit, 2} {
		t.Errorf("the pages have %v chains, want %d and 2, twice", got, fit)
	}
}

// A client that sends all of its body before it reads gets the refusal, not a closed connection.
func TestRefusedBodiesAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newBackend(t).serve("n1", func(cfg *Config) { cfg.Limits.BodyBytes = 1 << 10 })
		near := pipes(t, s)()
		if _, err := fmt.Fprintf(near, "PUT /v1/chains/c HTTP/1.1\r\nHost: x\r\nContent-Length: 500000\r\n\r\n%500000s", "{}"); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(near), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusTooManyRequests {
			t.Errorf("the status is %d", resp.StatusCode)
		}
	})
}
