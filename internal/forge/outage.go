package forge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/errmark"
)

// Outage returns nil unless err says that the forge is down or rate-limited. It then returns an error that wraps err,
// with a text that failedstart.IsOutage recognises. That text omits the response's body, which can say anything.
func Outage(err error) error {
	_, isMalformed := errors.AsType[*json.SyntaxError](err)
	lookup, isUnresolved := errors.AsType[*net.DNSError](err)

	var text string
	switch code := StatusCode(err); {
	case err == nil:
		return nil
	case code == http.StatusTooManyRequests:
		text = "the forge's rate limit is reached"
	case code/100 == 5:
		text = fmt.Sprintf("the forge is unavailable (HTTP status: %d)", code)
	case code == http.StatusRequestTimeout, errors.Is(err, context.DeadlineExceeded):
		text = "the request to the forge timed out"
	case isMalformed: // such as a proxy's maintenance page
		text = "the forge's response is not JSON (bad gateway)"
	case isUnresolved:
		text = "could not resolve host " + lookup.Name
	case code == 0 && failedstart.IsOutage(err.Error()):
		return err
	default:
		return nil
	}

	if wait := RetryAfter(err); wait > 0 {
		text += fmt.Sprintf("; try again in %s", wait.Round(time.Second))
	}
	return errmark.With(errors.New(text), err)
}

// RetryAfter returns the wait that the response in err asks for, or 0.
func RetryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.RetryAfter
	}
	return 0
}

// outagePeriod is how long a server that is down is retried at failedstart.RetryInterval.
const outagePeriod = 30 * time.Minute

// Retry schedules the retries of a periodic request to a forge or a git server. Reset it to its zero value after a
// success.
type Retry struct{ downSince time.Time }

// Delay returns the wait after err. usual applies to an error that needs a person, and limits the wait during an outage.
func (r *Retry) Delay(err error, usual time.Duration) time.Duration {
	if Outage(err) == nil {
		return usual
	}
	if r.downSince.IsZero() {
		r.downSince = time.Now()
	}

	switch wait := RetryAfter(err); {
	case wait > 0:
		return wait
	case time.Since(r.downSince) > outagePeriod:
		return usual
	case StatusCode(err) == http.StatusTooManyRequests:
		return time.Minute // GitHub asks for this wait if it names none
	}
	return min(usual, failedstart.RetryInterval)
}
