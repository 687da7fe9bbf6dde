package link

import (
	"context"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/codepr/narwhal/fsm"
)

// Handler is the leader's side of a stream. Serve is called once per stream, and the stream ends when it returns.
// Serve must return ErrNotLeader if this node is not the leader. ctx is canceled when the stream ends. The first
// message that Serve receives is always a Hello whose node ID equals peer; any other first message is rejected.
type Handler interface {
	Serve(ctx context.Context, peer fsm.NodeID, s Stream) error
}

// Server is the leader's end of the streams. Every node runs one, and its handler rejects streams while another node
// is the leader.
type Server struct {
	grpc *grpc.Server
}

// NewServer returns a Server. peer returns the node ID in a connection's client certificate; if it returns "", the
// stream is rejected. NewServer starts no goroutines.
func NewServer(h Handler, peer func(net.Conn) string) (*Server, error) {
	c, err := newCodec()
	if err != nil {
		return nil, err
	}
	s := grpc.NewServer(
		grpc.Creds(passthroughCreds{peer: peer}),
		grpc.ForceServerCodec(c),
		grpc.MaxRecvMsgSize(MaxMessage),
		grpc.MaxSendMsgSize(MaxMessage),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveTime / 2, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true),
	)
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: serviceName,
		HandlerType: (*Handler)(nil),
		Streams: []grpc.StreamDesc{{
			StreamName: streamName, ServerStreams: true, ClientStreams: true, Handler: serveStream,
		}},
	}, h)
	return &Server{grpc: s}, nil
}

// Run accepts streams from ln until ctx is done. It returns after all handlers have returned and ln is closed.
func (s *Server) Run(ctx context.Context, ln net.Listener) error {
	stop := context.AfterFunc(ctx, s.grpc.Stop)
	defer stop()
	err := s.grpc.Serve(ln)
	s.grpc.Stop() // waits for the handlers, even if Stop was already called
	if ctx.Err() != nil || errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("serve node streams: %w", err)
	}
	return nil
}

func serveStream(srv any, grpcStream grpc.ServerStream) error {
	ctx := grpcStream.Context()
	p, _ := peer.FromContext(ctx)
	if p == nil {
		return status.Error(codes.Internal, "stream without a peer")
	}
	info, _ := p.AuthInfo.(peerAuthInfo)
	return toStatus(ServeChecked(ctx, srv.(Handler), info.peer, leaderStream{grpcStream}))
}

// ServeChecked passes a stream to h with the same checks as a Server: the peer must be identified, and the first
// message must be its Hello. It is for transports other than gRPC.
func ServeChecked(ctx context.Context, h Handler, peer fsm.NodeID, s Stream) error {
	if peer == "" {
		return fmt.Errorf("%w: the peer presented no node certificate", ErrRefused)
	}
	return h.Serve(ctx, peer, &checkedStream{inner: s, peer: peer})
}
