package https

import "time"

// SetClock replaces the clock by which s renews the certificate from the cluster's CA. s must not be running.
func (s *Server) SetClock(now func() time.Time) { s.issuer.now = now }
