package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// A node's part of a debug bundle is a list of files: its own status, and the files from local.Config.Debug.
// The part travels compressed in one answer. Files are cut or left out to make it fit.

const (
	// debugFileMax bounds one file, debugTotalMax all of them before compression.
	debugFileMax  = 2 << 20
	debugTotalMax = 16 << 20
	// debugAnswerMax bounds the compressed answer: it is one frame.
	debugAnswerMax = peer.MaxPayload - 1024
)

// DebugNode gathers any node's part of a debug bundle. Errors: *view.Refusal for an unknown node,
// local.ErrUnreachable.
func (ad *Admin) DebugNode(ctx context.Context, node string) (view.DebugNode, error) {
	out := view.DebugNode{Node: node}
	var raw []byte
	var err error
	if node == ad.NodeID {
		raw, err = ad.answerDebug(ctx)
	} else {
		if rec := ad.groups.View().Nodes[node]; rec == nil {
			return out, view.Refuse(view.CodeNotFound, "there is no node %s in this cluster", node)
		}
		raw, err = ad.peers.Remote(ctx, node, wire.AskDebug, nil)
	}
	if err != nil {
		return out, fmt.Errorf("%w: request debug data from %s: %w", local.ErrUnreachable, node, err)
	}
	out.Files, err = unpackDebug(raw)
	return out, err
}

// answerDebug is this node's part.
func (ad *Admin) answerDebug(ctx context.Context) ([]byte, error) {
	files := []view.DebugFile{jsonFile("status.json", ad.health.LocalStatus()), jsonFile("alarms.json", ad.AlarmRegistry.Active()), jsonFile("control.json", ad.controlSummary())}
	if ad.Cfg.Debug != nil {
		files = append(files, ad.Cfg.Debug(ctx)...)
	}
	return packDebug(files)
}

func jsonFile(name string, v any) view.DebugFile {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return view.DebugFile{Name: name, Error: err.Error()}
	}
	return view.DebugFile{Name: name, Data: append(b, '\n')}
}

// controlSummary returns this node's view of the control group, without secrets.
func (ad *Admin) controlSummary() any {
	v := ad.groups.View()
	nodes := map[string]any{}
	for id, rec := range v.Nodes {
		nodes[id] = map[string]any{
			"state": rec.Status(), "up": rec.Up, "incarnation": rec.Incarnation, "roles": rec.Roles, "zone": rec.Zone, "version": rec.Version,
			"cluster_addr": rec.ClusterAddr, "mqtt_addr": rec.MQTTAddr, "admin_addr": rec.AdminAddr,
		}
	}
	return map[string]any{
		"index": v.Index, "cluster_id": v.ClusterID, "shards": v.Shards, "replicas": v.Replicas, "feature_level": v.FeatureLevel,
		"nodes": nodes, "placement": v.Placement, "settings": v.Settings, "join_tokens": len(v.Tokens), "operations": ad.control.Operations(),
	}
}

// packDebug compresses files. A file that is too large is cut or left out, and its Error says so.
func packDebug(files []view.DebugFile) ([]byte, error) {
	total := 0
	for i := range files {
		f := &files[i]
		if room := min(debugFileMax, debugTotalMax-total); len(f.Data) > room {
			f.Error = fmt.Sprintf("truncated: the file has %d bytes", len(f.Data))
			f.Data = f.Data[:room]
		}
		total += len(f.Data)
	}
	for {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		if err := json.NewEncoder(z).Encode(files); err != nil {
			return nil, err
		}
		if err := z.Close(); err != nil {
			return nil, err
		}
		if b.Len() <= debugAnswerMax {
			return b.Bytes(), nil
		}
		largest := &files[0]
		for i := range files {
			if len(files[i].Data) > len(largest.Data) {
				largest = &files[i]
			}
		}
		largest.Error = fmt.Sprintf("omitted: the file has %d bytes", len(largest.Data))
		largest.Data = nil
	}
}

func unpackDebug(raw []byte) ([]view.DebugFile, error) {
	z, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		return nil, wire.ErrMalformed
	}
	b, err := io.ReadAll(io.LimitReader(z, 2*debugTotalMax)) // base64 is a third more
	if err != nil {
		return nil, wire.ErrMalformed
	}
	var files []view.DebugFile
	if err := json.Unmarshal(b, &files); err != nil {
		return nil, wire.ErrMalformed
	}
	return files, nil
}
