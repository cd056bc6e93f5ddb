package pgstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/borrow"
	"github.com/intentlog/intentlog/store"
)

func TestBorrowedArguments(t *testing.T) {
	s := share(t)
	borrow.Run(t, open(t, asRole(s.URL("postgres")), migrate(t, s)))
}

// Each new connection looks for the store's latest events. Under an ID that has been overwritten it
// wouldn't find them, and would record a loss.
func TestBorrowedIDsAreNoLoss(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	log := open(t, s.URL("postgres"), schema)

	var lender borrow.Lender
	job := lender.String("order-1")
	first := events(job, store.Head{}, 1)
	first[0].EventID = lender.String(first[0].EventID)
	_, err := log.Append(t.Context(), job, store.Head{}, first, store.Index{})
	require.NoError(t, err)
	lender.Overwrite()

	_, err = log.Load(t.Context(), "order-1") // the first connection for reading
	require.NoError(t, err)
	open(t, s.URL("postgres"), schema)
}
