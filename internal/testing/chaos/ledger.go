package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// attemptID identifies an attempt of a job.
type attemptID struct {
	job string
	n   int
}

// execution is the record that an attempt's step wrote outside the cluster.
type execution struct {
	runs    int       // how often the step started
	started time.Time // written before the step's first line of output
	printed time.Time // written after the step's last line; zero if the step did not get that far
}

// ledger holds the executions of all attempts whose step started.
type ledger map[attemptID]execution

func (l ledger) get(job fsm.JobID, attempt int) execution { return l[attemptID{job.String(), attempt}] }

// ledgerPath is the file to which steps append "JOB ATTEMPT started|printed NANOSECONDS".
func (c Config) ledgerPath() string { return filepath.Join(c.Dir, "ran") }

func (c Config) readLedger() (ledger, error) {
	data, err := os.ReadFile(c.ledgerPath())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return parseLedger(string(data))
}

func parseLedger(text string) (ledger, error) {
	l := make(ledger)
	for line := range strings.Lines(text) {
		var (
			id    attemptID
			event string
			nanos int64
		)
		if _, err := fmt.Sscan(line, &id.job, &id.n, &event, &nanos); err != nil {
			return nil, fmt.Errorf("parse ledger line %q: %w", line, err)
		}
		e := l[id]
		if event == "started" {
			e.runs, e.started = e.runs+1, time.Unix(0, nanos)
		} else {
			e.printed = time.Unix(0, nanos)
		}
		l[id] = e
	}
	return l, nil
}
