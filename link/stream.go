package link

import (
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/codepr/narwhal/fsm"
)

var (
	// ErrNotLeader is returned when the dialed node is not the leader. A Handler returns it to signal that.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrRefused is returned when a peer's identity does not match its certificate, or when it violates the
	// protocol.
	ErrRefused = errors.New("peer rejected")
)

// Stream is the leader's end of a node's stream. One goroutine may send while
// another receives.
type Stream interface {
	Send(*Down) error
	// Recv returns io.EOF when the node has closed the stream.
	Recv() (*Up, error)
}

// NodeStream is the node's end. One goroutine may send while another receives.
type NodeStream interface {
	Send(*Up) error
	Recv() (*Down, error)
	// Close breaks the stream and unblocks any Send or Recv. It may be called at any time and more than once.
	Close()
}

const (
	serviceName = "narwhal.Link"
	streamName  = "Stream"
	methodName  = "/" + serviceName + "/" + streamName
)

var streamDesc = grpc.StreamDesc{StreamName: streamName, ServerStreams: true, ClientStreams: true}

// checkedStream verifies that a stream starts with exactly one Hello, and that the Hello matches the peer's
// certificate.
type checkedStream struct {
	inner    Stream
	peer     fsm.NodeID
	gotHello bool // used only by Recv
}

func (s *checkedStream) Send(d *Down) error { return s.inner.Send(d) }

func (s *checkedStream) Recv() (*Up, error) {
	up, err := s.inner.Recv()
	if err != nil {
		return nil, err
	}
	switch first := !s.gotHello; {
	case first && up.Hello == nil:
		return nil, fmt.Errorf("%w: the first message from %s is not a hello", ErrRefused, s.peer)
	case first && up.Hello.Node.ID != s.peer:
		return nil, fmt.Errorf("%w: the certificate belongs to node %s, but the hello is from node %q", ErrRefused,
			s.peer, up.Hello.Node.ID)
	case !first && up.Hello != nil:
		return nil, fmt.Errorf("%w: %s sent a second hello", ErrRefused, s.peer)
	}
	s.gotHello = true
	return up, nil
}

// toStatus converts an error to a gRPC status.
func toStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotLeader):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, ErrRefused):
		return status.Error(codes.PermissionDenied, err.Error())
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Unknown, err.Error())
}

// fromStatus converts a gRPC status back to an error that wraps the matching sentinel.
func fromStatus(err error) error {
	switch status.Code(err) {
	case codes.FailedPrecondition:
		return fmt.Errorf("%w: %s", ErrNotLeader, status.Convert(err).Message())
	case codes.PermissionDenied:
		return fmt.Errorf("%w: %s", ErrRefused, status.Convert(err).Message())
	default:
		return err
	}
}

// nodeStream is the node's end over gRPC.
type nodeStream struct {
	grpc      grpc.ClientStream
	close     func()
	once      sync.Once
	responded chan struct{} // closed when the first message arrives
}

func (s *nodeStream) Send(up *Up) error { return s.grpc.SendMsg(up) }

func (s *nodeStream) Recv() (*Down, error) {
	down := new(Down)
	if err := s.grpc.RecvMsg(down); err != nil {
		return nil, fromStatus(err)
	}
	s.once.Do(func() { close(s.responded) })
	return down, nil
}

func (s *nodeStream) Close() { s.close() }

// leaderStream is the leader's end over gRPC.
type leaderStream struct{ grpc grpc.ServerStream }

func (s leaderStream) Send(down *Down) error { return s.grpc.SendMsg(down) }

func (s leaderStream) Recv() (*Up, error) {
	up := new(Up)
	if err := s.grpc.RecvMsg(up); err != nil {
		return nil, err
	}
	return up, nil
}
