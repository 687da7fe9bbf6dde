package supervise

import (
	"context"
	"io"
	"time"

	"github.com/codepr/narwhal/internal/remoteexec"
)

// Deprecated: Use [StatusResponse].
//
//go:fix inline
type Answer = StatusResponse

// Deprecated: Use [RequestStop].
//
//go:fix inline
func AskStop(ctx context.Context, socket string, grace time.Duration) error {
	return RequestStop(ctx, socket, grace)
}

// Deprecated: Use [RecordDecided].
//
//go:fix inline
const RecordGo = RecordDecided

// Deprecated: Use [RecordInterrupted].
//
//go:fix inline
const RecordTold = RecordInterrupted

// Deprecated: Use [AppendRecord].
//
//go:fix inline
func Note(path string, r Record) error { return AppendRecord(path, r) }

// Deprecated: Use [CompactJournal].
//
//go:fix inline
func BoundJournal(path string) error { return CompactJournal(path) }

// Deprecated: Use [WaitLeaseExpiry].
//
//go:fix inline
func LeaseEnd(ctx context.Context, path string) bool { return WaitLeaseExpiry(ctx, path) }

// Deprecated: Use [HashKey].
//
//go:fix inline
func Lock(key string) string { return HashKey(key) }

// Deprecated: Use [Approvals].
//
//go:fix inline
type Desk = Approvals

// Deprecated: Use [NewApprovals].
//
//go:fix inline
func NewDesk() *Approvals { return NewApprovals() }

// Deprecated: Use [SendDecision].
//
//go:fix inline
func AskDecide(ctx context.Context, socket string, decision Decision) error {
	return SendDecision(ctx, socket, decision)
}

// Deprecated: Use [MatchEnv].
//
//go:fix inline
func Marked(marks []string) func(Proc) bool { return MatchEnv(marks) }

// Deprecated: Use [MatchSessions].
//
//go:fix inline
func Recorded(records []Record) func(Proc) bool { return MatchSessions(records) }

// Deprecated: Use [BootID].
//
//go:fix inline
func Boot() string { return BootID() }

// Deprecated: Use [StepContainer].
//
//go:fix inline
func Satellite(ctx context.Context, name string, dir string, environ []string) int {
	return StepContainer(ctx, name, dir, environ)
}

// Deprecated: Use [CheckSecretsSize].
//
//go:fix inline
func Fits(values map[string]string) error { return CheckSecretsSize(values) }

// Deprecated: Use [ExecRequest].
//
//go:fix inline
type Call = ExecRequest

// Deprecated: Use [DefaultReadyTimeout].
//
//go:fix inline
const DefaultReady = DefaultReadyTimeout

// Deprecated: Use [Terminal].
//
//go:fix inline
type Person = Terminal

// Deprecated: Use [ErrConnectionLost].
var ErrCut = ErrConnectionLost

// Deprecated: Use [Exec].
//
//go:fix inline
func Visit(ctx context.Context, conn io.ReadWriteCloser, req remoteexec.Request, term remoteexec.Terminal) (int, error) {
	return Exec(ctx, conn, req, term)
}

// Deprecated: Use [AwaitTimeout].
//
//go:fix inline
const AwaitFor = AwaitTimeout

// Deprecated: Use [WaitListening].
//
//go:fix inline
func Waiting(ctx context.Context, socket string) error { return WaitListening(ctx, socket) }
