package client

import (
	"bufio"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// permanentError marks an error that a retry would only repeat.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// permanent reports whether retrying after err is pointless.
func permanent(err error) bool {
	_, marked := errors.AsType[permanentError](err)
	return marked || errors.Is(err, bufio.ErrTooLong)
}

// transient reports whether a request that got no final response may succeed later. That is true for network errors
// and during an election, but not for a rejected certificate, the wrong protocol or a refused redirect.
func transient(err error) bool {
	_, badCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	if badCertificate || notTLS || errors.Is(err, http.ErrSchemeMismatch) {
		return false
	}
	_, network := errors.AsType[*url.Error](err)
	return network || errors.Is(err, errResponseTimeout) || errors.Is(err, errLeaderUnreachable)
}

// classify marks the error for a response as permanent if the status is not a server error or a request to slow down,
// or if Retry-After is longer than the default retry period.
func classify(resp *http.Response, err error) error {
	code := resp.StatusCode
	retryable := code >= 500 || code == http.StatusRequestTimeout || code == http.StatusTooManyRequests
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
	if !retryable || time.Duration(seconds)*time.Second > defaultRetryTimeout {
		return permanentError{err}
	}
	return err
}

// dialFailed reports whether the connection was never established, so that the request cannot have arrived.
func dialFailed(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}
