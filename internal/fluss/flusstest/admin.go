package flusstest

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// Admin does what an operator would do with Flink SQL, on a [Cluster] or a [Fake]. Its methods fail
// the test if the cluster refuses.
type Admin struct {
	*fluss.Client
	tb testing.TB
}

// NewAdmin returns an Admin that is closed when the test ends.
func NewAdmin(tb testing.TB, o fluss.Options) *Admin {
	c := fluss.New(o)
	tb.Cleanup(func() { _ = c.Close() })
	return &Admin{Client: c, tb: tb}
}

// AddColumn adds a nullable column to a table. typeJSON is the column's type in Fluss's notation,
// such as {"type":"BOOLEAN"}.
func (a *Admin) AddColumn(table fluss.Path, name, typeJSON string) {
	a.tb.Helper()
	column := &wire.AlterTableRequest_Column{Name: &name, TypeJson: []byte(typeJSON), Position: proto.Int32(0)}
	req := &wire.AlterTableRequest{
		Path: &wire.TablePath{Database: &table.Database, Table: &table.Table}, IgnoreIfMissing: new(false),
		AddedColumns: []*wire.AlterTableRequest_Column{column},
	}
	if err := a.CallCoordinator(a.tb.Context(), wire.API_ALTER_TABLE, req, &wire.Empty{}); err != nil {
		a.tb.Fatalf("alter table %s: %v", table, err)
	}
}

// Set sets a property of a table.
func (a *Admin) Set(table fluss.Path, key, value string) {
	a.tb.Helper()
	if err := a.SetProperty(a.tb.Context(), table, key, value); err != nil {
		a.tb.Fatal(err)
	}
}

// Grant allows a user some operations, such as "READ", on a database or on a DATABASE.TABLE. Tablet
// servers learn of the change a moment later. A [Fake] has no access control.
func (a *Admin) Grant(user, resource string, operations ...string) {
	a.tb.Helper()
	kind := wire.CreateACLsRequest_DATABASE
	if strings.Contains(resource, ".") {
		kind = wire.CreateACLsRequest_TABLE
	}
	var req wire.CreateACLsRequest
	for _, name := range operations {
		operation := wire.CreateACLsRequest_Operation(wire.CreateACLsRequest_Operation_value[name])
		req.Acls = append(req.Acls, &wire.CreateACLsRequest_ACL{
			ResourceName: &resource, Resource: &kind, Operation: &operation, Permission: proto.Int32(2),
			Principal: &user, PrincipalType: new("User"), Host: new("*"),
		})
	}

	var resp wire.CreateACLsResponse
	if err := a.CallCoordinator(a.tb.Context(), wire.API_CREATE_ACLS, &req, &resp); err != nil {
		a.tb.Fatalf("grant %v on %s: %v", operations, resource, err)
	}
	for _, result := range resp.Results {
		if result.GetCode() != wire.Code_NONE {
			a.tb.Fatalf("grant %v on %s: %s: %s", operations, resource, result.GetCode(), result.GetMessage())
		}
	}
}
