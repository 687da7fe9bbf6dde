package flags

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
)

// Log holds the flags that configure narwhal's own log.
type Log struct {
	Level  string
	Format string
}

// Register adds --log-level and --log-format to f.
func (c *Log) Register(f *pflag.FlagSet) {
	help.AddSection(f, "Logging flags", func(f *pflag.FlagSet) {
		f.StringVar(&c.Level, "log-level", "info",
			"minimum level of narwhal's own log on standard error: debug, info, warn or error")
		f.StringVar(&c.Format, "log-format", "text", "log format: text or json")
	})
}

// New returns a logger that writes to the given file.
func (c *Log) New(to *os.File) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.Level)); err != nil {
		level = slog.LevelInfo
	}
	opts := &slog.HandlerOptions{Level: level}
	if c.Format == "json" {
		return slog.New(errAliasHandler{slog.NewJSONHandler(to, opts)})
	}
	return slog.New(slog.NewTextHandler(to, opts))
}

// Complete validates the flags.
func (c *Log) Complete() error {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.Level)); err != nil {
		return fmt.Errorf("--log-level %q: want debug, info, warn or error", c.Level)
	}
	if c.Format != "text" && c.Format != "json" {
		return fmt.Errorf("--log-format %q: want text or json", c.Format)
	}
	return nil
}

// errAliasHandler repeats a record's attribute "error" as "err". Releases up to b1312b20 had that key in some records,
// and programs that read the log may select it.
type errAliasHandler struct{ slog.Handler }

func (h errAliasHandler) Handle(ctx context.Context, r slog.Record) error {
	withAlias := r.Clone()
	for attr := range r.Attrs {
		if attr.Key == "error" {
			withAlias.AddAttrs(slog.Attr{Key: "err", Value: attr.Value})
		}
	}

	return h.Handler.Handle(ctx, withAlias)
}

func (h errAliasHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return errAliasHandler{h.Handler.WithAttrs(attrs)}
}

func (h errAliasHandler) WithGroup(name string) slog.Handler {
	return errAliasHandler{h.Handler.WithGroup(name)}
}
