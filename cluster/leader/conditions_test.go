package leader

import (
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/transport"
)

// The cause of a failed probe ends up in the status, so it names the address once, and no system call.
func TestProbeFailureInPlainWords(t *testing.T) {
	const addr = "127.0.0.1:7400"
	failed := func(op, call string, errno syscall.Errno) error {
		to := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7400}
		return &net.OpError{Op: op, Net: "tcp", Addr: to, Err: os.NewSyscallError(call, errno)}
	}
	unknown := &net.DNSError{Err: "no such host", Name: "n1", Server: "127.0.0.53:53"}
	for _, c := range []struct {
		err  error
		want string
	}{
		{failed("dial", "connect", syscall.ECONNREFUSED), "connection refused, nothing listens there"},
		{failed("dial", "connect", syscall.EHOSTUNREACH), "no route to host"},
		{failed("read", "read", syscall.ECONNRESET), "connection reset by peer"},
		{&net.OpError{Op: "dial", Net: "tcp", Err: unknown}, "its name does not resolve"},
		{io.EOF, "it has closed the connection"},
		{&transport.Refused{Code: transport.CodeWrongClusterName, Detail: "another cluster"}, "another cluster"},
		{transport.ErrWrongInstance, transport.ErrWrongInstance.Error()},
	} {
		why, replied := describeProbeFailure(addr, fmt.Errorf("rpc probe: rpc stream to %s: %w", addr, c.err))
		if want := "the leader cannot reach it at " + addr + ": " + c.want; why != want || replied {
			t.Errorf("%v: got %q, replied %v; want %q", c.err, why, replied, want)
		}
	}
}
