package provider

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// PagerDuty returns the contract of PagerDuty's Events API v2. An event with a
// dedup_key is repeatable: it joins the alert with that key while the alert is open.
// The routing_key is a credential and is not recorded, so set Target.Auth to
// intentlog.BodyField("routing_key", key).
//
// https://developer.pagerduty.com/docs/events-api-v2/overview/
func PagerDuty() receipt.Contract {
	return receipt.Contract{
		Repeatable: func(in intent.Intent) bool { return text(in.Payload, "dedup_key") != "" },
		HTTP: receipt.HTTP{
			Base: "https://events.pagerduty.com", KeyHeader: "-", FinalStatuses: []int{400}, SecretFields: []string{"routing_key"},
			ParseResponse: referenceAt("dedup_key", nil),
		},
	}
}

// InfluxDB returns the contract of InfluxDB 1 and 2. A write is repeatable if all its
// points have timestamps, because such points overwrite themselves.
//
// https://docs.influxdata.com/influxdb/v2/write-data/best-practices/duplicate-points/
func InfluxDB() receipt.Contract {
	return receipt.Contract{
		Repeatable: func(in intent.Intent) bool {
			path, _, _ := strings.Cut(in.Path, "?")
			return strings.HasSuffix(path, "/write") && in.Header.Get("Content-Encoding") == "" && allTimed(in.Payload)
		},
		HTTP: receipt.HTTP{KeyHeader: "-", FinalStatuses: []int{400, 404, 413, 422}, SafePaths: []string{"/query", "/api/v2/query"}},
	}
}

// allTimed reports whether each point of a line protocol ends with its timestamp. Without
// one the server takes the time of the request.
func allTimed(points []byte) bool {
	some := false
	for line := range bytes.Lines(points) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		at := line[bytes.LastIndexByte(line, ' ')+1:]
		if some = true; len(bytes.Trim(at, "-0123456789")) > 0 {
			return false
		}
	}
	return some
}

// Kubernetes returns the contract of the Kubernetes API. Creating an object with a
// fixed name is repeatable, and so is an update with a resourceVersion: the server
// refuses the second request. The lookup reads the object. Both require JSON, so set
// ContentType in the client's rest.Config.
//
// https://kubernetes.io/docs/reference/using-api/api-concepts/
func Kubernetes() receipt.Contract {
	return receipt.Contract{
		Repeatable: func(in intent.Intent) bool {
			return in.Method == http.MethodPost && text(in.Payload, "metadata.name") != "" ||
				in.Method == http.MethodPut && text(in.Payload, "metadata.resourceVersion") != ""
		},
		Lookup: findObject,
		HTTP: receipt.HTTP{
			KeyHeader: "-", FinalStatuses: []int{400, 404, 409, 410, 422}, ParseResponse: referenceAt("metadata.uid", nil),
			SafePaths: []string{"/apis/authentication.k8s.io/", "/apis/authorization.k8s.io/"},
		},
	}
}

// findObject reads the object that a request is about.
func findObject(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	path, _, _ := strings.Cut(r.Intent.Path, "?")
	name := text(r.Intent.Payload, "metadata.name")
	switch {
	case r.Intent.Method == http.MethodPost && name != "":
		path += "/" + name
	case r.Intent.Method != http.MethodPut && r.Intent.Method != http.MethodDelete:
		return nil, receipt.ReasonNoLookup
	}
	a, err := r.Get(ctx, path)
	gone := a.Code == http.StatusNotFound && text(a.Body, "reason") == "NotFound"
	switch {
	case r.Intent.Method == http.MethodDelete && (gone || err == nil && text(a.Body, "metadata.deletionTimestamp") != ""):
		return &receipt.Receipt{Key: r.Key, Response: object(a.Body)}, nil
	case gone || err == nil && r.Intent.Method == http.MethodDelete:
		return nil, receipt.ErrAbsent
	case err != nil:
		return nil, err
	}
	var wanted, found map[string]any
	if json.Unmarshal(r.Intent.Payload, &wanted) != nil || json.Unmarshal(a.Body, &found) != nil {
		return nil, receipt.ReasonNoLookup // such as protobuf
	}
	update := r.Intent.Method == http.MethodPut
	if version := text(r.Intent.Payload, "metadata.resourceVersion"); update && version != "" && version == text(a.Body, "metadata.resourceVersion") {
		return nil, receipt.ErrAbsent
	}
	for _, doc := range []map[string]any{wanted, found} { // leave out what the server writes
		meta, _ := doc["metadata"].(map[string]any)
		for _, name := range []string{"resourceVersion", "generation", "managedFields", "creationTimestamp", "uid", "namespace"} {
			delete(meta, name)
		}
		if !update || !strings.HasSuffix(path, "/status") {
			delete(doc, "status")
		}
	}
	if !within(wanted, found) || update && !within(found, wanted) { // an update also removes
		return nil, receipt.ReasonNoLookup // another request has written it, before or after
	}
	return &receipt.Receipt{Reference: text(a.Body, "metadata.uid"), Key: r.Key, Response: object(a.Body)}, nil
}

// within reports whether found contains everything in wanted. The server may add defaults.
func within(wanted, found any) bool {
	switch wanted := wanted.(type) {
	case map[string]any:
		there, ok := found.(map[string]any)
		for name, value := range wanted {
			if !ok || value != nil && !within(value, there[name]) {
				return false
			}
		}
		return true
	case []any:
		there, _ := found.([]any)
		if len(there) != len(wanted) {
			return false
		}
		for i := range wanted {
			if !within(wanted[i], there[i]) {
				return false
			}
		}
		return true
	}
	return reflect.DeepEqual(wanted, found)
}
