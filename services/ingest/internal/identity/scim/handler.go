package scim

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"unicode/utf8"
	"uuid"

	"github.com/elimity-com/scim"
	scimerrors "github.com/elimity-com/scim/errors"
	"github.com/elimity-com/scim/optional"
	"github.com/elimity-com/scim/schema"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var errNotFound = fault.New(fault.NotFound, "resource not found")

// document holds a resource's attributes under their names in the schema, including externalId.
type document = map[string]any

// resource is a stored user or group.
type resource struct {
	ID  string
	Doc document
}

// collection stores one type of resource.
type collection interface {
	// list returns a page and the number of resources that match, in a stable order.
	list(ctx context.Context, r txn.Reader, q query) (page []resource, total int, err error)
	// load returns a whole resource, or errNotFound.
	load(ctx context.Context, r txn.Reader, id string) (document, error)
	// save creates or replaces a resource.
	save(ctx context.Context, tx *txn.Tx, id string, doc document) error
	// drop deletes a resource, or returns errNotFound.
	drop(ctx context.Context, tx *txn.Tx, id string) error
}

// handler implements scim.ResourceHandler and scim.ResourceSearcher for one request.
type handler struct {
	server   *Server
	store    collection
	schema   schema.Schema
	selected selection
}

func (h handler) resourceType() scim.ResourceType {
	name := h.schema.Name.Value()
	return scim.ResourceType{
		ID: h.schema.Name, Name: name, Description: h.schema.Description, Endpoint: "/" + name + "s",
		Schema: h.schema, Handler: h,
	}
}

// present returns the attributes that the request has selected.
func (h handler) present(r resource) scim.Resource {
	out := scim.Resource{ID: r.ID, Attributes: h.selected.apply(h.schema, r.Doc)}
	if id, ok := out.Attributes[schema.CommonAttributeExternalID].(string); ok {
		out.ExternalID = optional.NewString(id)
	}
	return out
}

// validID reports whether the relay could have issued id.
func validID(id string) bool {
	parsed, err := uuid.Parse(id)
	return err == nil && parsed.String() == id
}

// Create implements scim.ResourceHandler.
func (h handler) Create(r *http.Request, attributes scim.ResourceAttributes) (out scim.Resource, err error) {
	id := uuid.New().String()
	err = h.server.write(r, func(ctx context.Context, tx *txn.Tx) error {
		if err := h.store.save(ctx, tx, id, maps.Clone(attributes)); err != nil {
			return err
		}
		doc, err := h.store.load(ctx, tx.Reader, id)
		out = h.present(resource{id, doc})
		return err
	})
	return out, h.server.finish(r, err)
}

// Get implements scim.ResourceHandler.
func (h handler) Get(r *http.Request, id string) (out scim.Resource, err error) {
	err = h.server.read(r.Context(), func(ctx context.Context, db txn.Reader) error {
		if !validID(id) {
			return errNotFound
		}
		page, _, err := h.store.list(ctx, db, query{attribute: "id", value: id, limit: 1})
		if err == nil && len(page) == 0 {
			return errNotFound
		}
		if err == nil {
			out = h.present(page[0])
		}
		return err
	})
	return out, h.server.finish(r, err)
}

// GetAll implements scim.ResourceHandler. It supports the filters that providers use to find a
// resource; see query.
func (h handler) GetAll(r *http.Request, params scim.ListRequestParams) (out scim.Page, err error) {
	q := query{offset: min(params.StartIndex, MaxUsers+1) - 1, limit: params.Count}
	out.Resources = []scim.Resource{}
	err = h.server.read(r.Context(), func(ctx context.Context, db txn.Reader) error {
		if params.FilterValidator != nil {
			if err := q.add(params.FilterValidator.GetFilter(), ""); err != nil {
				return err
			}
		}
		if q.matchesNothing {
			return nil
		}
		page, total, err := h.store.list(ctx, db, q)
		out.TotalResults = total
		for _, found := range page {
			out.Resources = append(out.Resources, h.present(found))
		}
		return err
	})
	return out, h.server.finish(r, err)
}

// Replace implements scim.ResourceHandler.
func (h handler) Replace(r *http.Request, id string, attributes scim.ResourceAttributes) (scim.Resource, error) {
	return h.update(r, id, func(document) (document, error) { return maps.Clone(attributes), nil })
}

// Patch implements scim.ResourceHandler. A group's response is empty, because it can be large.
func (h handler) Patch(r *http.Request, id string, operations []scim.PatchOperation) (scim.Resource, error) {
	if g, ok := h.store.(scimGroups); ok {
		h.store = g.narrow(operations)
	}
	out, err := h.update(r, id, func(doc document) (document, error) { return doc, patch(h.schema, doc, operations) })
	if h.schema.ID == schema.GroupSchema {
		out.Attributes = nil
	}
	return out, err
}

func (h handler) update(
	r *http.Request, id string, change func(document) (document, error),
) (out scim.Resource, err error) {
	err = h.server.write(r, func(ctx context.Context, tx *txn.Tx) error {
		if !validID(id) {
			return errNotFound
		}
		doc, err := h.store.load(ctx, tx.Reader, id)
		if err != nil {
			return err
		}
		if doc, err = change(doc); err != nil {
			return err
		}
		if err := h.store.save(ctx, tx, id, doc); err != nil {
			return err
		}
		doc, err = h.store.load(ctx, tx.Reader, id)
		out = h.present(resource{id, doc})
		return err
	})
	return out, h.server.finish(r, err)
}

// Delete implements scim.ResourceHandler.
func (h handler) Delete(r *http.Request, id string) error {
	return h.server.finish(r, h.server.write(r, func(ctx context.Context, tx *txn.Tx) error {
		if !validID(id) {
			return errNotFound
		}
		return h.store.drop(ctx, tx, id)
	}))
}

// storable reports whether Postgres accepts text.
func storable(text string) bool { return utf8.ValidString(text) && !strings.ContainsRune(text, 0) }

// root lists users and then groups, for a query of the whole service. It supports no filter.
type root struct {
	base     string
	handlers []handler
}

// GetAll implements scim.RootQueryHandler.
func (x root) GetAll(r *http.Request, params scim.ListRequestParams) (scim.Page, error) {
	if r.URL.Query().Get("filter") != "" {
		return scim.Page{}, badRequest(scimerrors.ScimTypeInvalidFilter, "send filters to /Users or /Groups")
	}
	all := scim.Page{Resources: []scim.Resource{}}
	for _, h := range x.handlers {
		page, err := h.GetAll(r, scim.ListRequestParams{
			Count: params.Count - len(all.Resources), StartIndex: max(params.StartIndex-all.TotalResults, 1),
		})
		if err != nil {
			return scim.Page{}, err
		}
		t := h.resourceType()
		for _, found := range page.Resources {
			found.Attributes["schemas"] = []string{h.schema.ID}
			found.Attributes["meta"] = document{"resourceType": t.Name, "location": x.base + t.Endpoint + "/" + found.ID}
		}
		all.Resources = append(all.Resources, page.Resources...)
		all.TotalResults += page.TotalResults
	}
	return all, nil
}
