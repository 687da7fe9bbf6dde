package acme

import (
	"log/slog"
	"maps"
	"slices"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// newZapLogger returns a logger for certmagic that writes its warnings and errors to log.
func newZapLogger(log *slog.Logger) *zap.Logger {
	return zap.New(slogCore{LevelEnabler: zapcore.WarnLevel, log: log})
}

type slogCore struct {
	zapcore.LevelEnabler
	log *slog.Logger
}

func (c slogCore) With(fields []zapcore.Field) zapcore.Core {
	encoder := zapcore.NewMapObjectEncoder()
	for _, f := range fields {
		f.AddTo(encoder)
	}
	for _, key := range slices.Sorted(maps.Keys(encoder.Fields)) {
		c.log = c.log.With(key, encoder.Fields[key])
	}
	return c
}

func (c slogCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if !c.Enabled(entry.Level) {
		return checked
	}
	return checked.AddCore(entry, c)
}

func (c slogCore) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	c.With(fields).(slogCore).log.Warn(entry.Message)
	return nil
}

func (slogCore) Sync() error { return nil }
