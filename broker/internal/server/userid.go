package server

import "github.com/flotilla-log/flotilla/broker/api"

// ReportForgedUser tells the audit log that a message was refused because it named another user as its sender.
func (s *Server) ReportForgedUser(who api.Caller, claimed string) {
	if s.Refused != nil {
		s.Refused(who, api.OpWrite, api.ResourceUser, claimed)
	}
}
