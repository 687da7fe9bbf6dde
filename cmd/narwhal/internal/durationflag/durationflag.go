// Package durationflag defines flags that accept the same durations as settings and files do, such as 30d.
package durationflag

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/internal/lib/duration"
)

// Var replaces f.DurationVar.
func Var(f *pflag.FlagSet, p *time.Duration, name string, initial time.Duration, usage string) {
	*p = initial
	f.Var((*value)(p), name, usage)
}

type value time.Duration

func (v *value) Type() string { return "duration" }

func (v *value) String() string {
	if *v == 0 {
		return "0" // pflag omits this default from the help, but not "0s"
	}
	return time.Duration(*v).String()
}

func (v *value) Set(text string) error {
	d, err := duration.Parse(text)
	if err == nil {
		*v = value(d)
	}
	return err
}
