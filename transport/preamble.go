package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Both messages of the handshake have the same format:
//
//	magic "HOLD" | version u8 | kind or status u8 | length of the body u16, big endian | body
//
// The body is a list of fields, each preceded by its length as u8. The hello contains cluster name, cluster
// id, node, instance and process. The reply contains code and detail, both empty if accepted, and then the
// same five fields. In both messages, the sender's advertised address may follow. After that, the hello may
// name the instance that it is meant for. Further fields are ignored, so later releases may add some.
// Header, code and detail must never change, because they tell a node with another version why it is
// refused.
const (
	magic            = "HOLD"
	version          = 1
	headerLen        = 8
	fieldBytesMax    = 255
	handshakeBodyMax = 4096

	statusAccepted = 0
	statusRefused  = 1
)

var (
	errBadMagic      = errors.New("the peer does not use the node protocol")
	errPeerUsesHTTP  = errors.New("the peer uses HTTP, which another port serves")
	errBadHandshake  = errors.New("malformed handshake")
	errUnknownStatus = errors.New("unknown status in the answer to the handshake")
)

// wrongPortResponse returns an HTTP error for API clients that use the wrong port.
func wrongPortResponse() []byte {
	const problem = `{"title":"wrong port","status":400,"code":"invalid",` +
		`"detail":"this port is for other nodes; the API has its own port, by default 7401 (--http of the agent)"}` + "\n"
	return fmt.Appendf(nil, "HTTP/1.1 400 Bad Request\r\nContent-Type: application/problem+json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(problem), problem)
}

// versionError means that the peer uses another version of the protocol.
type versionError struct{ peerVersion byte }

// Error names both versions.
func (e *versionError) Error() string {
	return fmt.Sprintf("the peer uses version %d of the node protocol, this node uses %d", e.peerVersion, version)
}

// hello is the first message, sent by the dialer.
type hello struct {
	kind       Kind
	from       Identity
	advertised string // advertised address of the dialer; "" = not sent
	toInstance string // instance that the stream is meant for; "" = any
}

// helloReply is the answer of the acceptor. refused is nil if it accepts.
type helloReply struct {
	refused    *Refused
	from       Identity
	advertised string // advertised address of the acceptor; "" = not sent
}

// encode returns an error if a field of the identity is too long or not printable.
func (h hello) encode() ([]byte, error) {
	return encodeMessage(byte(h.kind), h.from.wireFields(h.advertised, h.toInstance))
}

// encode returns an error if a field of the identity is too long or not printable.
func (r helloReply) encode() ([]byte, error) {
	if r.refused == nil {
		return encodeMessage(statusAccepted, append([]string{"", ""}, r.from.wireFields(r.advertised)...))
	}
	head := []string{sanitizeLine(r.refused.Code), sanitizeLine(r.refused.Detail)}
	return encodeMessage(statusRefused, append(head, r.from.wireFields(r.advertised)...))
}

// wireFields returns the identity as handshake fields, followed by the optional fields. Empty optional
// fields at the end are omitted.
func (id Identity) wireFields(optional ...string) []string {
	for len(optional) > 0 && optional[len(optional)-1] == "" {
		optional = optional[:len(optional)-1]
	}
	return append([]string{id.ClusterName, id.ClusterID, id.Node, id.Instance, id.Process}, optional...)
}

// optionalField returns f[i], or "" if it was not sent.
func optionalField(f []string, i int) string {
	if i < len(f) {
		return f[i]
	}
	return ""
}

// identityFromFields is the inverse of Identity.wireFields. f must have at least five elements.
func identityFromFields(f []string) Identity {
	return Identity{ClusterName: f[0], ClusterID: f[1], Node: f[2], Instance: f[3], Process: f[4]}
}

func encodeMessage(tag byte, fields []string) ([]byte, error) {
	b := append(make([]byte, 0, 256), magic...)
	b = append(b, version, tag, 0, 0)
	for _, f := range fields {
		if len(f) > fieldBytesMax || !isPrintable(f) {
			return nil, fmt.Errorf("%q cannot be sent in a handshake: more than %d bytes, or not printable", f, fieldBytesMax)
		}
		b = append(b, byte(len(f)))
		b = append(b, f...)
	}
	binary.BigEndian.PutUint16(b[headerLen-2:], uint16(len(b)-headerLen))
	return b, nil
}

// readMessage reads exactly one message.
func readMessage(r io.Reader) (ver, tag byte, fields []string, err error) {
	var head [headerLen]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, 0, nil, fmt.Errorf("handshake not received: %w", err)
	}
	if string(head[:len(magic)]) != magic {
		if method, _, ok := strings.Cut(string(head[:]), " "); ok && method != "" && strings.Trim(method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
			return 0, 0, nil, errPeerUsesHTTP
		}
		return 0, 0, nil, errBadMagic
	}
	n := int(binary.BigEndian.Uint16(head[headerLen-2:]))
	if n > handshakeBodyMax {
		return 0, 0, nil, fmt.Errorf("%w: %d bytes announced, at most %d allowed", errBadHandshake, n, handshakeBodyMax)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return 0, 0, nil, fmt.Errorf("incomplete handshake: %w", err)
	}
	for len(body) > 0 {
		n := int(body[0])
		if len(body) < 1+n {
			return 0, 0, nil, errBadHandshake
		}
		f := string(body[1 : 1+n])
		if !isPrintable(f) {
			return 0, 0, nil, fmt.Errorf("%w: unprintable characters", errBadHandshake)
		}
		fields = append(fields, f)
		body = body[1+n:]
	}
	return head[len(magic)], head[len(magic)+1], fields, nil
}

// readHello reads the dialer's message.
func readHello(r io.Reader) (hello, error) {
	ver, tag, f, err := readMessage(r)
	switch {
	case err != nil:
		return hello{}, err
	case ver != version:
		return hello{}, &versionError{ver}
	case len(f) < 5:
		return hello{}, errBadHandshake
	}
	return hello{
		kind: Kind(tag), from: identityFromFields(f), advertised: optionalField(f, 5), toInstance: optionalField(f, 6),
	}, nil
}

// readReply reads the acceptor's answer. It understands refusals of any version.
func readReply(r io.Reader) (helloReply, error) {
	ver, tag, f, err := readMessage(r)
	switch {
	case err != nil:
		return helloReply{}, err
	case tag == statusRefused && len(f) >= 2:
		rep := helloReply{refused: &Refused{Code: f[0], Detail: f[1]}}
		if ver == version && len(f) >= 7 {
			rep.from, rep.advertised = identityFromFields(f[2:]), optionalField(f, 7)
		}
		return rep, nil
	case ver != version:
		return helloReply{}, &versionError{ver}
	case tag != statusAccepted:
		return helloReply{}, errUnknownStatus
	case len(f) < 7:
		return helloReply{}, errBadHandshake
	}
	return helloReply{from: identityFromFields(f[2:]), advertised: optionalField(f, 7)}, nil
}
