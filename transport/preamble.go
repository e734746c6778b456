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
// The body is a list of fields, each preceded by its length as u8. The hello contains
// cluster name, cluster id, node, instance and process. The reply contains code and
// detail, both empty if accepted, and then the same five fields. Both may continue with
// the sender's advertised address, and the hello then with the instance that it is meant for.
// Further fields are ignored, so later releases may add some. Header, code and detail must
// never change, because they tell a node with another version why it is refused.
const (
	magic     = "HOLD"
	version   = 1
	headerLen = 8
	fieldMax  = 255
	bodyMax   = 4096

	statusAccepted = 0
	statusRefused  = 1
)

var (
	errMagic  = errors.New("the peer does not use the node protocol")
	errHTTP   = errors.New("the peer uses HTTP, which another port serves")
	errBody   = errors.New("malformed handshake")
	errStatus = errors.New("unknown status in the answer to the handshake")
)

// wrongPortResponse returns an HTTP error for API clients that use the wrong port.
func wrongPortResponse() []byte {
	const problem = `{"title":"wrong port","status":400,"code":"invalid",` +
		`"detail":"this port is for other nodes; the API has its own port, by default 7401 (--http of the agent)"}` + "\n"
	return fmt.Appendf(nil, "HTTP/1.1 400 Bad Request\r\nContent-Type: application/problem+json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(problem), problem)
}

// versionError means that the peer uses another version of the protocol.
type versionError struct{ got byte }

// Error names both versions.
func (e *versionError) Error() string {
	return fmt.Sprintf("the peer uses version %d of the node protocol, this node uses %d", e.got, version)
}

// hello is the first message, sent by the dialer.
type hello struct {
	kind Kind
	from Identity
	at   string // advertised address of the dialer; "" = not sent
	to   string // instance that the stream is meant for; "" = any
}

// reply is the answer of the acceptor. refused is nil if it accepts.
type reply struct {
	refused *Refused
	from    Identity
	at      string // advertised address of the acceptor; "" = not sent
}

// encode returns an error if a field of the identity is too long or not printable.
func (h hello) encode() ([]byte, error) {
	return appendMessage(byte(h.kind), h.from.fields(h.at, h.to))
}

// encode returns an error if a field of the identity is too long or not printable.
func (r reply) encode() ([]byte, error) {
	if r.refused == nil {
		return appendMessage(statusAccepted, append([]string{"", ""}, r.from.fields(r.at)...))
	}
	head := []string{oneLine(r.refused.Code), oneLine(r.refused.Detail)}
	return appendMessage(statusRefused, append(head, r.from.fields(r.at)...))
}

// fields returns the identity, followed by optional fields up to the last that is set.
func (id Identity) fields(optional ...string) []string {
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

// identityOf reverses fields; f must have at least five elements.
func identityOf(f []string) Identity {
	return Identity{ClusterName: f[0], ClusterID: f[1], Node: f[2], Instance: f[3], Process: f[4]}
}

func appendMessage(tag byte, fields []string) ([]byte, error) {
	b := append(make([]byte, 0, 256), magic...)
	b = append(b, version, tag, 0, 0)
	for _, f := range fields {
		if len(f) > fieldMax || !isPrintable(f) {
			return nil, fmt.Errorf("%q cannot be sent in a handshake: more than %d bytes, or not printable", f, fieldMax)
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
			return 0, 0, nil, errHTTP
		}
		return 0, 0, nil, errMagic
	}
	n := int(binary.BigEndian.Uint16(head[headerLen-2:]))
	if n > bodyMax {
		return 0, 0, nil, fmt.Errorf("%w: %d bytes announced, at most %d allowed", errBody, n, bodyMax)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return 0, 0, nil, fmt.Errorf("incomplete handshake: %w", err)
	}
	for len(body) > 0 {
		n := int(body[0])
		if len(body) < 1+n {
			return 0, 0, nil, errBody
		}
		f := string(body[1 : 1+n])
		if !isPrintable(f) {
			return 0, 0, nil, fmt.Errorf("%w: unprintable characters", errBody)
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
		return hello{}, errBody
	}
	return hello{kind: Kind(tag), from: identityOf(f), at: optionalField(f, 5), to: optionalField(f, 6)}, nil
}

// readReply reads the acceptor's answer. It understands refusals of any version.
func readReply(r io.Reader) (reply, error) {
	ver, tag, f, err := readMessage(r)
	switch {
	case err != nil:
		return reply{}, err
	case tag == statusRefused && len(f) >= 2:
		rep := reply{refused: &Refused{Code: f[0], Detail: f[1]}}
		if ver == version && len(f) >= 7 {
			rep.from, rep.at = identityOf(f[2:]), optionalField(f, 7)
		}
		return rep, nil
	case ver != version:
		return reply{}, &versionError{ver}
	case tag != statusAccepted:
		return reply{}, errStatus
	case len(f) < 7:
		return reply{}, errBody
	}
	return reply{from: identityOf(f[2:]), at: optionalField(f, 7)}, nil
}
