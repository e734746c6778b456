package servicecheck

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// TCP is the check that only connects. Any other check is the path of an HTTP request.
const TCP = "tcp"

// Timeout is how long a service may take to answer a check. It leaves time to retransmit one lost packet.
const Timeout = 1500 * time.Millisecond

// Limits of a check.
const (
	pathBytesMax   = limits.CheckPathBytes
	headerBytesMax = 64 << 10
)

// Validate returns an error unless check can be made at a service's address.
func Validate(address, check string) error {
	_, err := url.ParseRequestURI(check)
	switch {
	case check == TCP:
	case err != nil || check[0] != '/' || strings.ContainsFunc(check, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }):
		return fmt.Errorf("%.80q is neither tcp nor the path of a URL, such as /healthz", check)
	case len(check) > pathBytesMax:
		return fmt.Errorf("the path has %d bytes, at most %d are allowed", len(check), pathBytesMax)
	}
	if address == "" {
		return errors.New("requires service-addr, the address that is checked")
	}
	scheme, hostPort := splitScheme(address)
	host, port, err := net.SplitHostPort(hostPort)
	if number, _ := strconv.ParseUint(port, 10, 32); err != nil || number == 0 || number > 65535 || scheme != "http" && scheme != "https" {
		return fmt.Errorf("service-addr %.80q is not host:port", address)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		return fmt.Errorf("service-addr %q has no host at which other nodes can reach the service", address)
	}
	return nil
}

// Loopback reports whether an address has a loopback IP or a localhost name. It makes no DNS lookup.
func Loopback(address string) bool {
	_, hostPort := splitScheme(address)
	host, _, err := net.SplitHostPort(hostPort)
	return err == nil && (net.ParseIP(host).IsLoopback() || strings.HasSuffix("."+strings.ToLower(strings.TrimSuffix(host, ".")), ".localhost"))
}

// splitScheme separates the scheme that the address of a service may have.
func splitScheme(address string) (scheme, hostPort string) {
	if scheme, hostPort, ok := strings.Cut(address, "://"); ok {
		return scheme, hostPort
	}
	return "http", address
}

// Dial opens a TCP stream.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// Run makes a check, which must have passed [Validate], over a new connection. It returns why the service
// failed, or "". The same failure has the same text each time, and on each node.
func Run(ctx context.Context, dial Dial, address, check string) (failure string) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	scheme, hostPort := splitScheme(address)
	conn, err := dial(ctx, hostPort)
	if err != nil {
		return describeError(ctx, err, "no connection")
	}
	defer conn.Close()
	if check == TCP {
		return ""
	}
	status, err := getStatus(ctx, conn, scheme+"://"+hostPort+check)
	switch {
	case err != nil:
		return describeError(ctx, err, "no answer")
	case status/100 == 2:
		return ""
	case status/100 == 3:
		return fmt.Sprintf("status %d, and redirects are not followed", status)
	}
	return fmt.Sprintf("status %d", status)
}

// getStatus returns the status of a GET request over conn.
func getStatus(ctx context.Context, conn net.Conn, target string) (status int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
	if err != nil {
		return 0, err
	}
	r.Header.Set("User-Agent", "holdfast-check")
	web := http.Transport{
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		DisableKeepAlives: true, MaxResponseHeaderBytes: headerBytesMax,
		// Skip verification, because nodes do not know the service's CA. That is acceptable: a check sends no
		// secret, and reads only the status.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
	resp, err := web.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	resp.Body.Close()
	return resp.StatusCode, nil
}

// describeError returns the text of an error without the addresses in it. For a timeout, the text starts with
// timeoutText, such as "no answer".
func describeError(ctx context.Context, err error, timeoutText string) string {
	if name, ok := errors.AsType[*net.DNSError](err); ok {
		return "its name does not resolve: " + name.Err
	}
	if timeout, ok := errors.AsType[net.Error](err); ctx.Err() != nil || ok && timeout.Timeout() {
		return fmt.Sprintf("%s within %v", timeoutText, Timeout)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "connection closed without an answer"
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err.Error()
}
