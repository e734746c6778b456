package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// etcdConn is one connection to a member. It speaks gRPC, like etcd's own clients.
type etcdConn struct {
	address string
	web     *http.Transport
}

func (m *etcdMember) connect() etcdConn {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return etcdConn{m.address, &http.Transport{Protocols: protocols}}
}

func (c etcdConn) open(ctx context.Context, method string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.address+"/etcdserverpb."+method, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	return c.web.RoundTrip(req)
}

// call calls a method, and discards its answer.
func (c etcdConn) call(ctx context.Context, method string, message []byte) error {
	resp, err := c.open(ctx, method, bytes.NewReader(grpcFrame(message)))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return err
	}
	if resp.Trailer.Get("Grpc-Status") != "0" { // an error without an answer is in the header
		return fmt.Errorf("etcd refused %s: %s%s", method, resp.Header.Get("Grpc-Message"), resp.Trailer.Get("Grpc-Message"))
	}
	return nil
}

// etcdStream is a call that stays open in both directions.
type etcdStream struct {
	out *io.PipeWriter
	in  io.ReadCloser
}

// stream opens a stream with its first message. It lasts until ctx ends.
func (c etcdConn) stream(ctx context.Context, method string, first []byte) (etcdStream, error) {
	rest, out := io.Pipe()
	context.AfterFunc(ctx, func() { out.Close() })
	resp, err := c.open(ctx, method, io.MultiReader(bytes.NewReader(grpcFrame(first)), rest)) //nolint:bodyclose // ctx closes it
	if err != nil {
		return etcdStream{}, err
	}
	return etcdStream{out, resp.Body}, nil
}

func (s etcdStream) send(message []byte) error {
	_, err := s.out.Write(grpcFrame(message))
	return err
}

// receive reads a message, and returns its number in a field, or 0 if it has none there.
func (s etcdStream) receive(field uint64) (uint64, error) {
	var head [5]byte
	if _, err := io.ReadFull(s.in, head[:]); err != nil {
		return 0, err
	}
	message := make([]byte, binary.BigEndian.Uint32(head[1:]))
	if _, err := io.ReadFull(s.in, message); err != nil {
		return 0, err
	}
	for r := bytes.NewReader(message); r.Len() > 0; {
		tag, tagErr := binary.ReadUvarint(r)
		value, err := binary.ReadUvarint(r)
		if err = errors.Join(tagErr, err); err != nil || tag == field<<3 {
			return value, err
		}
		if tag&7 == 2 { // value is a length
			_, _ = r.Seek(int64(value), io.SeekCurrent) //nolint:gosec // beyond the end, the loop ends
		}
	}
	return 0, nil
}

func grpcFrame(message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...) //nolint:gosec // a few bytes
}

// protobufBytes encodes a short string field.
func protobufBytes(field int, s string) []byte {
	return append([]byte{byte(field<<3 | 2), byte(len(s))}, s...)
}

// protobufNumber encodes an integer field.
func protobufNumber(field int, n int64) []byte {
	return binary.AppendUvarint([]byte{byte(field << 3)}, uint64(n)) //nolint:gosec // positive
}
