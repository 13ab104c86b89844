package api

import (
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// What stands around the handlers, and so is unknown to huma: who may call, and the headers of requests and
// answers.

// Names of the security schemes.
const (
	schemeKey         = "apiKey"
	schemeCertificate = "clientCertificate"
)

// document completes the OpenAPI document from the routes and the table that the gate asks.
func document(o *huma.OpenAPI) {
	o.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		schemeKey: {Type: "http", Scheme: "bearer", BearerFormat: "flotilla key", Description: "An API key (flotilla apikey add), the node's " +
			"bootstrap key, or an access token from the provider in admin.oidc."},
		schemeCertificate: {Type: "mutualTLS", Description: "A client certificate that is signed by " +
			"admin.tls.client_ca and has the organizational unit (OU) flotilla-viewer, flotilla-operator or " +
			"flotilla-admin."},
	}
	// The empty one: on loopback nobody is asked as long as no key exists and nothing is configured.
	o.Security = []map[string][]string{{schemeKey: {}}, {schemeCertificate: {}}, {}}
	widenIntegers(o.Components.Schemas)
	rows, known := map[string]accessRow{}, examples()
	for _, row := range accessTable() {
		rows[row.pattern] = row
	}
	for path, item := range o.Paths {
		for _, op := range []*huma.Operation{item.Get, item.Put, item.Post, item.Patch, item.Delete} {
			if op != nil {
				documentOperation(o, op, path, rows[op.Method+" "+path])
				documentExamples(op, known)
			}
		}
	}
}

// widenIntegers gives each uint32 the format int64. huma says int32, for which a generated client has only 31 bits.
func widenIntegers(types huma.Registry) {
	for name, schema := range types.Map() {
		t := types.TypeFromRef("#/components/schemas/" + name)
		if t == nil || t.Kind() != reflect.Struct {
			continue
		}
		for _, f := range reflect.VisibleFields(t) {
			key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			widen(f.Type, schema.Properties[key])
		}
	}
}

func widen(t reflect.Type, s *huma.Schema) {
	switch {
	case s == nil:
	case t.Kind() == reflect.Uint32:
		s.Format = "int64"
	case t.Kind() == reflect.Pointer:
		widen(t.Elem(), s)
	case t.Kind() == reflect.Slice:
		widen(t.Elem(), s.Items)
	case t.Kind() == reflect.Map:
		values, _ := s.AdditionalProperties.(*huma.Schema)
		widen(t.Elem(), values)
	}
}

// documentID describes the {id} of a route whose input type has no doc tag because several resources share it.
func documentID(op *huma.Operation, path string) {
	resource, _, _ := strings.Cut(strings.TrimPrefix(path, base+"/"), "/")
	for _, p := range op.Parameters {
		if p.In != "path" || p.Description != "" {
			continue
		}
		p.Description = map[string]string{
			"apikeys":     "ID or name of the API key.",
			"backfills":   "Backfill ID.",
			"bans":        "Subject of the ban, such as client:pump-7.",
			"clients":     "Client ID.",
			"debug":       "Node ID.",
			"delayed":     "The id of a listed delayed message.",
			"join-tokens": "ID of the join token, not its secret.",
			"nodes":       "Node ID.",
			"operations":  "Operation ID.",
			"retained":    "Topic of the retained message.",
			"sessions":    "Client ID.",
			"streams":     "Stream name.",
			"tenants":     "Tenant name.",
			"users":       "User name.",
		}[resource]
	}
}

func documentOperation(o *huma.OpenAPI, op *huma.Operation, path string, row accessRow) {
	documentID(op, path)
	op.Extensions = map[string]any{"x-flotilla-role": row.role.String()}
	if row.flags&keyed != 0 { // never open beyond loopback, whatever is allowed
		op.Description = strings.TrimSpace(op.Description + "\n\nA request to a non-loopback address of " +
			"the node always requires a key or a certificate for this operation.")
	}
	if row.flags&takesTenant != 0 {
		op.Extensions["x-flotilla-tenant-keys"] = row.flags&tenantKeys != 0
		op.Parameters = append(op.Parameters, &huma.Param{
			Name: paramTenant, In: "query", Schema: &huma.Schema{Type: huma.TypeString},
			Description: "Tenant name. Defaults to the key's tenant, or else to the default tenant.",
		})
		problemResponse(o, op, http.StatusNotFound)
	}
	if op.Method == http.MethodPost && row.changes(op.Method) {
		documentIdempotency(o, op)
	}
	if hasObject(o, op.Method, path) && row.flags&publishing == 0 {
		requestHeader(op, headerIfMatch, "Apply the change only if the object still has this ETag. Separate "+
			"several ETags with commas; * matches any.", 0)
		problemResponse(o, op, http.StatusPreconditionFailed)
	}
	if op.Method != http.MethodGet && strings.HasPrefix(path, base+"/users") {
		requestHeader(op, view.HeaderRulesAsOf, "Apply the change only if the tenant's ACL has not changed after this revision.", 0)
		problemResponse(o, op, http.StatusPreconditionFailed)
	}
	if op.Method == http.MethodGet {
		if slices.ContainsFunc(op.Parameters, func(p *huma.Param) bool { return p.Name == "consistency" }) {
			responseHeader(op, headerStaleness, "With consistency=stale: milliseconds since the node last "+
				"heard from the control group's leader. Absent if it never has.", succeeded, huma.TypeInteger)
		}
		if strings.HasSuffix(path, "}") {
			responseHeader(op, headerETag, "Version of the object, for use in If-Match.", succeeded, huma.TypeString)
			responseHeader(op, headerGroup, "ID of the Raft group that stores the object, if any.", succeeded, huma.TypeInteger)
			responseHeader(op, headerIndex, "Lower bound of the group's applied index, if the node has a replica.", succeeded, huma.TypeInteger)
		}
	}
	responseHeader(op, "WWW-Authenticate", "The authentication scheme: Bearer.", func(status int) bool { return status == http.StatusUnauthorized }, huma.TypeString)
	responseHeader(op, "Retry-After", "Seconds to wait before retrying, if known.",
		func(status int) bool {
			return status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
		}, huma.TypeInteger)
}

func documentIdempotency(o *huma.OpenAPI, op *huma.Operation) {
	key := "Makes retries safe on one node: if you repeat the request with the same key on the same node within an hour, " +
		"the node returns the first response. It forgets its keys when it restarts. For POST /messages, the whole cluster knows the key."
	replayed := "true if this is the stored response to an earlier request with the same Idempotency-Key."
	switch op.OperationID {
	case opSendCommands:
		return
	case opPublish:
		key = "Makes retries safe on any node, also after a restart: for one hour, a repeat with the same key publishes only the " +
			"messages that are not yet published. A key belongs to its caller, tenant, topic and position in the list. If another " +
			"message has used it there, the result is 422. On other routes, only the receiving node remembers the key."
		replayed = "true if earlier requests with the same Idempotency-Key had already published every message."
	}
	requestHeader(op, headerIdempotency, key, idempotencyKey)
	problemResponse(o, op, http.StatusConflict)
	responseHeader(op, headerReplayed, replayed, succeeded, huma.TypeString)
}

// hasObject says whether If-Match has something to look at: a DELETE or PATCH of a single object, or a POST
// of a verb below one.
func hasObject(o *huma.OpenAPI, method, path string) bool {
	if method == http.MethodPost {
		path = path[:strings.LastIndexByte(path, '/')]
	} else if method != http.MethodDelete && method != http.MethodPatch {
		return false
	}
	item := o.Paths[path]
	return strings.HasSuffix(path, "}") && item != nil && item.Get != nil
}

func succeeded(status int) bool { return status < 300 }

func requestHeader(op *huma.Operation, name, doc string, longest int) {
	s := &huma.Schema{Type: huma.TypeString}
	if longest > 0 {
		s.MaxLength = &longest
	}
	s.PrecomputeMessages()
	op.Parameters = append(op.Parameters, &huma.Param{Name: name, In: "header", Description: doc, Schema: s})
}

func responseHeader(op *huma.Operation, name, doc string, where func(status int) bool, kind string) {
	for status, r := range op.Responses {
		n, err := strconv.Atoi(status)
		if err != nil || !where(n) {
			continue
		}
		if r.Headers == nil {
			r.Headers = map[string]*huma.Param{}
		}
		r.Headers[name] = &huma.Param{Description: doc, Schema: &huma.Schema{Type: kind}}
	}
}

// problemResponse documents a status that comes from around the handler.
func problemResponse(o *huma.OpenAPI, op *huma.Operation, status int) {
	key := strconv.Itoa(status)
	if op.Responses[key] != nil {
		return
	}
	schema := o.Components.Schemas.Schema(problemSchemaType(), true, "Problem")
	op.Responses[key] = &huma.Response{Description: http.StatusText(status), Content: map[string]*huma.MediaType{problemType: {Schema: schema}}}
}
