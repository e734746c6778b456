package relay

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// Names in gRPC's protocol over HTTP/2.
const (
	grpcType    = "application/grpc"
	grpcStatus  = "Grpc-Status"
	grpcMessage = "Grpc-Message"

	grpcUnknown         = "2"
	grpcInvalidArgument = "3"
	grpcNotFound        = "5"
	grpcUnavailable     = "14"
)

// IsGRPC reports whether a request is a call of gRPC. One of gRPC-Web is not: it is plain HTTP.
func IsGRPC(r *http.Request) bool {
	if r.ProtoMajor != 2 {
		return false
	}
	rest, ok := strings.CutPrefix(r.Header.Get("Content-Type"), grpcType)
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// failCall answers a call with the status of gRPC that is closest to one of HTTP.
func failCall(w http.ResponseWriter, status int, text string) {
	code := grpcUnknown // also for 502: clients repeat a call that is unavailable
	switch status {
	case http.StatusBadRequest:
		code = grpcInvalidArgument
	case http.StatusNotFound:
		code = grpcNotFound
	case http.StatusServiceUnavailable:
		code = grpcUnavailable
	}
	header := w.Header()
	header.Set("Content-Type", grpcType)
	header.Set(grpcStatus, code)
	header.Set(grpcMessage, url.PathEscape(text))
	w.WriteHeader(http.StatusOK)
}

// endWithStatus makes a stream of gRPC that breaks off end as unavailable, as it would without a relay. A reset
// would be an internal error to the caller.
func endWithStatus(resp *http.Response) {
	if IsGRPC(resp.Request) && resp.StatusCode == http.StatusOK {
		resp.Body = &callBody{ReadCloser: resp.Body, resp: resp}
	}
}

type callBody struct {
	io.ReadCloser
	resp *http.Response
}

// Read implements [io.Reader].
func (b *callBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == nil || errors.Is(err, io.EOF) {
		return n, err
	}
	b.resp.Trailer = http.Header{
		grpcStatus:  {grpcUnavailable},
		grpcMessage: {"the stream from the owner has ended: call again"},
	}
	return n, io.EOF
}
