package cluster

import (
	"io"
	"log"
	"log/slog"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// raftLogger adapts Raft's logger to slog. Raft's errors are logged as warnings, and its info and warning messages
// at debug level. Its debug and trace messages are dropped. Errors about an unreachable peer are also logged at debug
// level, because gossip already reports the peer's failure.
type raftLogger struct {
	hclog.Logger // no-op for the methods not overridden
	log          *slog.Logger
	name         string
	args         []any
}

func newRaftLogger(log *slog.Logger) hclog.Logger {
	return &raftLogger{Logger: hclog.NewNullLogger(), log: log.With("component", "raft")}
}

func (l *raftLogger) Log(level hclog.Level, msg string, args ...any) {
	switch level {
	case hclog.Error:
		l.Error(msg, args...)
	case hclog.Warn, hclog.Info:
		l.Info(msg, args...)
	}
}

func (l *raftLogger) Trace(string, ...any)          {}
func (l *raftLogger) Debug(string, ...any)          {}
func (l *raftLogger) Info(msg string, args ...any)  { l.log.Debug(msg, args...) }
func (l *raftLogger) Warn(msg string, args ...any)  { l.log.Debug(msg, args...) }
func (l *raftLogger) Error(msg string, args ...any) { l.logError(msg, args) }

func (l *raftLogger) logError(msg string, args []any) {
	for _, detail := range []string{"failed to heartbeat", "failed to appendEntries", "failed to make requestVote",
		"failed to pipeline", "failed to decode incoming"} {
		if strings.HasPrefix(msg, detail) {
			l.log.Debug(msg, args...)
			return
		}
	}
	l.log.Warn(msg, args...)
}

func (l *raftLogger) IsTrace() bool { return false }
func (l *raftLogger) IsDebug() bool { return false }
func (l *raftLogger) IsInfo() bool  { return true }
func (l *raftLogger) IsWarn() bool  { return true }
func (l *raftLogger) IsError() bool { return true }

func (l *raftLogger) ImpliedArgs() []any { return l.args }
func (l *raftLogger) Name() string       { return l.name }

func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{Logger: l.Logger, log: l.log.With(args...), name: l.name,
		args: append(l.args[:len(l.args):len(l.args)], args...)}
}

func (l *raftLogger) Named(name string) hclog.Logger {
	return &raftLogger{Logger: l.Logger, log: l.log, name: name, args: l.args}
}

func (l *raftLogger) ResetNamed(name string) hclog.Logger { return l.Named(name) }

func (l *raftLogger) StandardLogger(opts *hclog.StandardLoggerOptions) *log.Logger {
	return log.New(l.StandardWriter(opts), "", 0)
}

func (l *raftLogger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer {
	return memberlistLog{log: l.log}
}

// memberlistLog writes memberlist's log lines at debug level. The important changes also arrive as events.
type memberlistLog struct{ log *slog.Logger }

func (w memberlistLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if _, after, ok := strings.Cut(text, "memberlist: "); ok && !strings.Contains(text, "[DEBUG]") {
		w.log.Debug(after, "component", "gossip")
	}
	return len(line), nil
}
