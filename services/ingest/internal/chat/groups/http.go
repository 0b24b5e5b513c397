package groups

import (
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// Handle registers the operations on groups.
func (s *Store) Handle(m *httpapi.Mux) {
	httpapi.Handle(m, api.ListGroups, s.List)
	httpapi.Handle(m, api.GetGroup, s.Get)
	httpapi.Handle(m, api.CreateGroup, s.Create)
	httpapi.Handle(m, api.UpdateGroup, s.Update)
	httpapi.Handle(m, api.DeleteGroup, s.Delete)
	httpapi.Handle(m, api.LinkGroup, s.Link)
	httpapi.Handle(m, api.UnlinkGroup, s.Unlink)
}
