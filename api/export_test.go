package api

// Routes returns the patterns of all public routes, including the pages.
func (s *Server) Routes() []string { return s.reg.public.patterns }
