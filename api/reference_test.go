package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/reference"
)

const referenceIntro = `# HTTP API reference

Every node serves this API on its admin port. The OpenAPI document at ~/openapi.json~ also has the schemas of all
bodies, with examples. See [Admin API](../admin-api.md) for keys, roles and TLS.

Each operation names the lowest role that may call it. A key with the scope ~tenant:NAME~ can call only the
operations that allow tenant keys, and a key with the scope ~metrics~ can read only ~/metrics~. Paths and fields
call a session queue ~inbox~ and a shared subscription ~share~.

`

type referenceParam struct {
	Name, In, Description string
	Required              bool
	Schema                struct {
		Type, Default any
		Enum          []string
	}
}

type referenceOp struct {
	Summary, Description string
	Role                 string `json:"x-flotilla-role"`
	TenantKeys           bool   `json:"x-flotilla-tenant-keys"`
	Parameters           []referenceParam
	RequestBody          referenceBody
	Responses            map[string]referenceBody
}

type referenceBody struct {
	Content map[string]struct {
		Example json.RawMessage
		Schema  referenceSchema
	}
}

type referenceSchema struct {
	Ref   string `json:"$ref"`
	OneOf []referenceSchema
}

// referenceBodies holds the examples of response bodies by the name of their schema.
type referenceBodies map[string]string

func TestReferenceIsCurrent(t *testing.T) {
	_, raw := call(t, "GET", serve(t, apitest.New())+"/openapi.json", "")
	var doc struct {
		Paths map[string]map[string]referenceOp
	}
	if err := json.Unmarshal(raw, &doc); err != nil {
		t.Fatal(err)
	}
	index, details := reference.Header("Operation", "Role", "Summary"), ""
	common := commonParameters(doc.Paths)
	bodies := referenceBodies{}
	punctuation := regexp.MustCompile(`[^a-z0-9 -]`)
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(doc.Paths[path])) {
			op, title := doc.Paths[path][method], strings.ToUpper(method)+" "+path
			anchor := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
			short, _, _ := strings.Cut(op.Summary, ". ")
			index += reference.Row("[`"+title+"`](#"+anchor+")", op.Role, short)
			details += "\n### " + title + "\n\n" + op.markdown(t, common) + op.responses(t, bodies)
		}
	}
	other := reference.Header("Route", "Role")
	for _, row := range accessTable() {
		if !strings.Contains(row.pattern, base+"/") {
			other += reference.Row(reference.Code(row.pattern), row.role.String())
		}
	}
	reference.Check(t, "api.md", strings.ReplaceAll(referenceIntro, "~", "`")+"## Overview\n\n"+index+
		"\nThe admin port also serves these routes. The role `none` means that no key is required.\n"+
		"`metrics` means a key with that scope, or any key that is not limited to a tenant. `{$}` is not part of\n"+
		"the URL: it means that the route matches only that exact path.\n\n"+other+
		"\n## Problem codes\n\nEvery error is an RFC 9457 problem document. Its `code` field is stable.\n\n"+
		problemCodes(t)+"\n## Common parameters\n\nEach operation lists which of these it takes.\n\n"+
		reference.Header("Parameter", "In", "Type", "Description")+strings.Join(slices.Sorted(maps.Values(common)), "")+
		"\n## Operations\n"+details+bodies.markdown())
}

// commonParameters returns, by name, the rows that many operations would repeat.
func commonParameters(paths map[string]map[string]referenceOp) map[string]string {
	const many = 10
	common, uses := map[string]string{}, map[string]int{}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		for _, method := range slices.Sorted(maps.Keys(paths[path])) {
			for _, p := range paths[path][method].Parameters {
				row := p.row()
				if uses[row]++; p.In != "path" && uses[row] >= max(many, uses[common[p.Name]]) {
					common[p.Name] = row
				}
			}
		}
	}
	return common
}

func (p *referenceParam) row() string {
	kind, about := fmt.Sprint(p.Schema.Type), reference.Text(p.Description)
	if list, ok := p.Schema.Type.([]any); ok {
		kind = fmt.Sprint(list[0])
	}
	if len(p.Schema.Enum) > 0 {
		kind = reference.Code(strings.Join(p.Schema.Enum, "`, `"))
	}
	if p.Schema.Default != nil {
		about += fmt.Sprintf(" Default: `%v`.", p.Schema.Default)
	}
	if p.Required {
		about += " Required."
	}
	return reference.Row(reference.Code(p.Name), p.In, kind, strings.TrimSpace(about))
}

func (op *referenceOp) markdown(t *testing.T, common map[string]string) string {
	text := reference.Text(strings.TrimSpace(op.Summary+". "+op.Description)) + "\n\nRole: `" + op.Role + "`."
	if op.TenantKeys {
		text += " Tenant keys are allowed."
	}
	text += "\n"
	var names, rows []string
	for _, p := range op.Parameters {
		if p.Description == "" && p.In == "path" {
			t.Errorf("%s: the path parameter %s has no description", op.Summary, p.Name)
		}
		if common[p.Name] == p.row() {
			names = append(names, reference.Code(p.Name))
		} else {
			rows = append(rows, p.row())
		}
	}
	if len(names) > 0 {
		text += "\n[Common parameters](#common-parameters): " + strings.Join(names, ", ") + ".\n"
	}
	if len(rows) > 0 {
		text += "\n" + reference.Header("Parameter", "In", "Type", "Description") + strings.Join(rows, "")
	}
	if example := op.RequestBody.Content["application/json"].Example; example != nil {
		text += "\nExample body: `" + compactJSON(t, example) + "`\n"
	}
	return text
}

// responses returns a line about the successful responses, and adds the bodies that it links to.
func (op *referenceOp) responses(t *testing.T, bodies referenceBodies) string {
	var all []string
	for _, status := range slices.Sorted(maps.Keys(op.Responses)) {
		if !strings.HasPrefix(status, "2") {
			continue
		}
		content := op.Responses[status].Content
		var forms []string
		for _, media := range slices.Sorted(maps.Keys(content)) {
			if body := content[media]; media == "application/json" && body.Example != nil {
				forms = append(forms, bodies.add(t, body.Schema, body.Example))
			} else {
				forms = append(forms, reference.Code(media))
			}
		}
		all = append(all, status+" with "+cmp.Or(strings.Join(forms, " or "), "no body"))
	}
	if len(all) == 0 {
		t.Errorf("%s: no successful response is documented", op.Summary)
	}
	return "\nResponse: " + strings.Join(all, ", or ") + ".\n"
}

// add stores an example and returns a link to it. Of a list, it stores only the item.
func (b referenceBodies) add(t *testing.T, schema referenceSchema, example json.RawMessage) string {
	if len(schema.OneOf) > 0 {
		schema = schema.OneOf[0] // the example is that of the first
	}
	if schema.Ref == "" {
		return reference.Code(compactJSON(t, example))
	}
	name, prefix := schema.Ref[strings.LastIndex(schema.Ref, "/")+1:], ""
	var list struct {
		Items []json.RawMessage
		Meta  json.RawMessage
	}
	if item, ok := strings.CutPrefix(name, "List"); ok && json.Unmarshal(example, &list) == nil && len(list.Items) > 0 {
		b["List"] = `{"items":[...],"meta":` + compactJSON(t, list.Meta) + "}"
		name, prefix, example = item, "a [List](#list) of ", list.Items[0]
	}
	b[name] = compactJSON(t, example)
	return prefix + "[" + name + "](#" + strings.ToLower(name) + ")"
}

func (b referenceBodies) markdown() string {
	text := "\n## Response bodies\n\nThese examples leave out optional fields. The schemas at `/openapi.json` describe all of them.\n"
	for _, name := range slices.Sorted(maps.Keys(b)) {
		text += "\n### " + name + "\n\n`" + b[name] + "`\n"
	}
	return text
}

func compactJSON(t *testing.T, raw json.RawMessage) string {
	var out bytes.Buffer
	if err := json.Compact(&out, raw); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// problemCodes returns the table of problem codes. It fails if package view declares one that is missing here.
func problemCodes(t *testing.T) string {
	table := reference.Header("Code", "Status", "Meaning")
	for _, row := range [][3]string{
		{view.CodeUnauthenticated, "401", "The API key or client certificate is missing or invalid."},
		{view.CodeForbidden, "403", "The caller's role, scope, Host header or origin does not allow the request."},
		{view.CodeNotFound, "404", "The path or the object does not exist."},
		{view.CodeMethodNotAllowed, "405", "The path does not support this method."},
		{view.CodeNotAcceptable, "406", "The node cannot produce a media type that the Accept header allows."},
		{view.CodeConflict, "409", "The request conflicts with the current state."},
		{view.CodeQuorumAtRisk, "409", "A safety check refused the change because it would endanger a quorum."},
		{view.CodeOperationInProgress, "409", "Another operation must finish first."},
		{view.CodeVersionMismatch, "412", "The object's ETag does not match If-Match."},
		{view.CodeTooLarge, "413", "The request body is too large."},
		{view.CodeUnsupportedMedia, "415", "The Content-Type is not supported."},
		{view.CodeInvalid, "400, 422", "A parameter or the body is malformed or invalid."},
		{view.CodeLimitExceeded, "408, 429", "A limit or quota was reached, a body arrived too slowly, or too many logins failed."},
		{view.CodeInternal, "500", "An unexpected error. The node's log has the details."},
		{view.CodeNotImplemented, "501", "The node does not implement the operation."},
		{view.CodeNodeUnreachable, "502", "Another node that the request needs is unreachable."},
		{view.CodeNoLeader, "503", "A Raft group has no leader, or the request timed out."},
		{view.CodeNotCaughtUp, "503", "The node has not caught up with the cluster."},
		{view.CodeProviderUnreachable, "503", "The node needs the identity provider, and cannot reach it."},
		{view.CodeStorageFull, "507", "A node is low on disk space."},
	} {
		table += reference.Row(reference.Code(row[0]), row[1], row[2])
	}
	source, err := os.ReadFile("view/problem.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`Code\w+ += "(.+)"`).FindAllStringSubmatch(string(source), -1) {
		if !strings.Contains(table, reference.Code(m[1])) {
			t.Errorf("add the problem code %s to problemCodes", m[1])
		}
	}
	return table
}
