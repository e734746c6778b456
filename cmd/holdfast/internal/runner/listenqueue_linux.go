package runner

import (
	"encoding/binary"
	"errors"
	"math"
	"net/netip"

	"golang.org/x/sys/unix"
)

// diagRequest asks for one socket. It is a struct inet_diag_req_v2 with its header; see sock_diag(7).
type diagRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [2]byte
	States           uint32
	Port             [2]byte // big-endian
	_                [2]byte
	Address          [16]byte
	_                [20]byte // the peer and the interface
	Cookie           uint64
}

// diagAnswer is the start of a struct inet_diag_msg, with its header.
type diagAnswer struct {
	Header          unix.NlMsghdr
	_               [56]byte
	Queued, Backlog uint32
}

// freePlaces returns how many more connections fit into the queue of the socket that listens at an address.
func freePlaces(address netip.AddrPort) (int, error) {
	request := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, Cookie: math.MaxUint64}
	request.Header = unix.NlMsghdr{
		Len:  uint32(binary.Size(request)), //nolint:gosec // 72
		Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST,
	}
	if address.Addr().Is4() {
		request.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(request.Port[:], address.Port())
	copy(request.Address[:], address.Addr().AsSlice())
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return 0, err
	}

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	if err := unix.Sendto(fd, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return 0, err
	}
	var answer diagAnswer
	message = make([]byte, binary.Size(answer))
	if _, _, err := unix.Recvfrom(fd, message, unix.MSG_DONTWAIT); err != nil { // the kernel answers within Sendto
		return 0, err
	}
	if _, err := binary.Decode(message, binary.NativeEndian, &answer); err != nil {
		return 0, err
	}
	if answer.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return 0, errors.New("the kernel does not show that socket")
	}
	// Linux takes one more than the backlog. That place is left for the check whether the process answers.
	return max(int(answer.Backlog), 1) - int(answer.Queued), nil
}
