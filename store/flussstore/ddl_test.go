package flussstore_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store/flussstore"
)

func TestDDLInDocs(t *testing.T) {
	page, err := os.ReadFile("../../docs/contributing/fluss-store.md")
	require.NoError(t, err)
	log, _, _ := strings.Cut(flussstore.DDL(nil), ";")
	require.Contains(t, string(page), "```sql\n"+log+";\n")
}
