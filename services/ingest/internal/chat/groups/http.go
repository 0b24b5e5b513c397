package groups

import (
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// Handle registers the operations on groups.
func (s *Store) Handle(m *httpapi.Mux) {
	m.Handle(api.ListGroups, s.List)
	m.Handle(api.GetGroup, s.Get)
	m.Handle(api.CreateGroup, s.Create)
	m.Handle(api.UpdateGroup, s.Update)
	m.Handle(api.DeleteGroup, s.Delete)
	m.Handle(api.LinkGroup, s.Link)
	m.Handle(api.UnlinkGroup, s.Unlink)
}
