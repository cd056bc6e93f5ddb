package flussstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/borrow"
	"github.com/intentlog/intentlog/store/flussstore"
)

func TestBorrowedArguments(t *testing.T) {
	fake, err := flusstest.NewFake(flusstest.FakeOptions{Tablets: 2})
	require.NoError(t, err)
	t.Cleanup(fake.Close)

	borrow.Run(t, mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Buckets: 2, Dial: fake.Dial}))
}
