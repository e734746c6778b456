package cluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Intervals of the certificate check.
const (
	certificateCheckEvery = time.Second
	testHandshakeEvery    = 3 * time.Second // between a follower's test handshakes with the voters
	// handOverBeforeExpiry is how long before its certificate expires a node hands over leadership and owned chains.
	// It allows for the time that a service needs to yield, and for clock skew.
	handOverBeforeExpiry = time.Minute
)

// CertificateState describes the certificate of the node port, together with the CA certificates that it
// depends on.
type CertificateState struct {
	Until   time.Time // the earliest expiry of these certificates; zero = no certificate
	Invalid error     // why other nodes must refuse the certificate now, or nil
	Warning string    // anything else that an operator should know about the node's certificates
}

// certificateMonitor finds out whether the other nodes accept this node's certificate.
type certificateMonitor struct {
	core
	readState  func() CertificateState // nil without a certificate
	conditions *ownConditions

	unusableErr atomic.Pointer[error]
	expiresSoon atomic.Bool
}

// checkUsable returns why the node cannot open streams to the others, or nil.
func (w *certificateMonitor) checkUsable() error {
	if err := w.unusableErr.Load(); err != nil {
		return *err
	}
	return nil
}

// watchCertificate takes the node out of service while the other nodes do not accept its certificate, and
// prepares for that shortly before it expires (docs/internals/rules.md#s18). Certificates are checked only
// when a stream is opened, so a leader with a bad certificate would otherwise keep leading over its old
// streams, although no node can open a new one to it.
func (w *certificateMonitor) watchCertificate(ctx context.Context) error {
	var rejections uint64
	var dialedAt time.Time
	var voters []voterHandshake
	for last := w.readState(); ; {
		own, now := w.readState(), w.port.Rejections()
		ending := !own.Until.IsZero() && time.Until(own.Until) < handOverBeforeExpiry
		changed := !own.Until.Equal(last.Until) || (own.Invalid == nil) != (last.Invalid == nil)
		switch {
		case now == rejections && !ending && own.Invalid == nil && w.checkUsable() == nil:
			voters = nil
		case changed || voters == nil || w.consensus.IsLeader() || time.Since(dialedAt) >= testHandshakeEvery:
			rejections, dialedAt, voters = now, time.Now(), w.dialVoters(ctx)
		}
		last = own
		w.actOnCertificate(ctx, own, voters)
		pause := time.Until(beat.Next(ctx, certificateCheckEvery))
		if own.Invalid == nil && !own.Until.IsZero() {
			pause = min(pause, max(time.Until(own.Until), 0)+time.Millisecond)
		}
		if !wait.Sleep(ctx, pause) {
			return nil
		}
	}
}

// actOnCertificate reports the certificate's condition, and takes the node out of service or back into it.
// voters holds the results of the test handshakes, or is nil if none were needed.
func (w *certificateMonitor) actOnCertificate(ctx context.Context, own CertificateState, voters []voterHandshake) {
	unusable, why := whyCertificateUnusable(own, voters), own.Warning
	if unusable != nil {
		why = unusable.Error()
	}
	w.conditions.report(placement.ConditionCertificate, why)
	switch was := w.checkUsable(); {
	case unusable != nil && len(w.consensus.Servers()) > 1: // a node that is alone opens no streams
		if was == nil || was.Error() != why {
			w.log.Error("this node cannot work with the others", "error", unusable)
		}
		w.unusableErr.Store(&unusable)
		if was == nil {
			w.handOverTo(ctx, voters, func(h voterHandshake) bool { return !h.isOutsideValidity() })
			w.port.CloseAllStreams()
		}
		return
	case was != nil:
		w.log.Info("the certificate is accepted again")
		w.unusableErr.Store(nil)
	}
	// A hand-over only helps if some voter's certificate expires clearly later than this node's.
	outlives := func(h voterHandshake) bool { return h.certificateExpiry.Sub(own.Until) > handOverBeforeExpiry }
	retiring := time.Until(own.Until) < handOverBeforeExpiry && slices.ContainsFunc(voters, outlives)
	if was := w.expiresSoon.Swap(retiring); retiring && !was {
		w.log.Warn("the certificate is about to expire: handing over leadership and owned chains", "expires", own.Until)
	}
	if retiring {
		w.handOverTo(ctx, voters, outlives)
	}
}

// whyCertificateUnusable returns why this node cannot open streams to a majority of the voters because of
// certificates, or nil.
func whyCertificateUnusable(own CertificateState, voters []voterHandshake) error {
	var rejected, untimely []string
	var cause error
	for _, h := range voters {
		if h.isRejected() {
			rejected, cause = append(rejected, h.name()), h.err
		}
		if h.isOutsideValidity() {
			untimely = append(untimely, h.name())
		}
	}
	majority := len(voters)/2 + 1
	switch {
	case own.Invalid != nil && len(untimely) > 0 && len(voters)-1-len(untimely) < majority:
		return fmt.Errorf("%w; those of %s are not valid either, so there is no leader until they are replaced", own.Invalid, strings.Join(untimely, ", "))
	case own.Invalid != nil:
		return own.Invalid
	case cause != nil && len(voters)-len(rejected) < majority:
		return fmt.Errorf("TLS with %s fails, compare their certificates, authorities and clocks with this node's: %w", strings.Join(rejected, ", "), cause)
	}
	return nil
}

// voterHandshake is the result of opening a stream to a voter. This node does not dial itself, so its own
// entry has no expiry and no error.
type voterHandshake struct {
	consensus.Server
	certificateExpiry time.Time // when the voter's certificate expires
	err               error
}

func (h voterHandshake) isRejected() bool { return transport.CertificateRejected(h.err) }

// isOutsideValidity reports whether the voter's own certificate is not valid now.
func (h voterHandshake) isOutsideValidity() bool {
	_, untimely := secure.Untimely(h.err)
	return untimely
}

func (h voterHandshake) name() string {
	if h.Node == "" {
		return h.Address
	}
	return string(h.Node)
}

// dialVoters opens a new stream to each voter. It returns the results, ordered by name.
func (w *certificateMonitor) dialVoters(ctx context.Context) []voterHandshake {
	ctx, cancel := context.WithTimeout(ctx, certificateCheckEvery)
	defer cancel()
	var voters []voterHandshake
	for _, s := range w.consensus.Servers() {
		if s.Voter {
			voters = append(voters, voterHandshake{Server: s})
		}
	}
	slices.SortFunc(voters, func(a, b voterHandshake) int { return strings.Compare(a.name(), b.name()) })
	var all sync.WaitGroup
	for i := range voters {
		if h := &voters[i]; h.Instance != w.member.Instance() {
			all.Go(func() { h.certificateExpiry, h.err = w.dialVoter(ctx, h.Instance) })
		}
	}
	all.Wait()
	return voters
}

// dialVoter opens a stream to an instance, and returns when the peer's certificate expires, if it has one.
func (w *certificateMonitor) dialVoter(ctx context.Context, instance string) (until time.Time, err error) {
	conn, err := w.port.DialTarget(ctx, transport.KindRPC, w.consensus.Target(instance))
	if err != nil {
		return until, err
	}
	defer conn.Close()
	if secured, ok := conn.Conn.(*tls.Conn); ok {
		until, _ = secure.PeerUntil(secured)
	}
	return until, nil
}

// handOverTo transfers leadership, if this node has it, to the first suitable voter that takes it.
func (w *certificateMonitor) handOverTo(
	ctx context.Context, voters []voterHandshake, suitable func(voterHandshake) bool,
) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	for _, h := range voters {
		term := w.consensus.Term()
		if term == nil || h.Instance == w.member.Instance() || !suitable(h) {
			continue
		}
		err := term.TransferLeadership(ctx, &raft.Server{ID: raft.ServerID(h.Instance), Address: raft.ServerAddress(h.Address)})
		if err == nil {
			return
		}
		w.log.Info("cannot transfer leadership", "to", h.name(), "error", err)
	}
}
