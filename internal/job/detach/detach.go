// Package detach lets the runner tell an executor that narwhal is stopping, but that a job is not.
package detach

import "errors"

// ErrLeftRunning is the cause with which the context of such a job ends.
var ErrLeftRunning = errors.New("left running for the next start of narwhal")
