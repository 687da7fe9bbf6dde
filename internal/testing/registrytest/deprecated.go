package registrytest

// Deprecated: Use [Server.Trickle].
//
//go:fix inline
func (s *Server) Drip() { s.Trickle() }

// Deprecated: Use [Server.Release].
//
//go:fix inline
func (s *Server) Open() { s.Release() }

// Deprecated: Use [Server.LayerRequests].
//
//go:fix inline
func (s *Server) Layers() int { return s.LayerRequests() }

// Deprecated: Use [Server.ManifestUsers].
//
//go:fix inline
func (s *Server) Askers() []string { return s.ManifestUsers() }
