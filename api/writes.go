package api

import "encoding/json"

// ChainWritesMax is the number of writes that one request to chains:writes may carry.
const ChainWritesMax = 128

// ChainWrites is the body of POST /v1/chains:writes.
type ChainWrites struct {
	Writes []ChainWrite `json:"writes"`
}

// ChainWrite is a request to /v1/chains/{id} that travels together with others.
type ChainWrite struct {
	Method      string `json:"method"`                  // PUT or DELETE
	Chain       string `json:"chain"`                   // id of the chain
	Key         string `json:"key,omitempty"`           // the header Idempotency-Key
	IfMatch     string `json:"if_match,omitempty"`      // the header If-Match
	IfNoneMatch string `json:"if_none_match,omitempty"` // the header If-None-Match
	Timeout     string `json:"timeout,omitempty"`       // the parameter timeout
	Reason      string `json:"reason,omitempty"`        // the parameter reason
	Body        string `json:"body,omitempty"`          // the exact text of the body, which a retry must repeat
}

// ChainWriteAnswersType is the media type of the answer of chains:writes: a [ChainWriteAnswer] on each line.
const ChainWriteAnswersType = "application/x-ndjson"

// ChainWriteAnswer is the answer that a [ChainWrite] would have got as a request of its own.
type ChainWriteAnswer struct {
	Index   int               `json:"index"` // of the write in the request, from 0
	Status  int               `json:"status"`
	Headers map[string]string `json:"headers"`
	Body    json.RawMessage   `json:"body"` // a Chain, a Done or a Problem
}
