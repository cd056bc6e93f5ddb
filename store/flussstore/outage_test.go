package flussstore_test

import (
	"testing"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store/flussstore"
)

func TestOutageOfService(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	outage.Run(t, newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{}).open())
}

func TestRedeliveryAfterFailedWrite(t *testing.T) {
	t.Parallel()
	outage.Redeliver(t, newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{}).open())
}

func TestStopReleasesJobs(t *testing.T) {
	t.Parallel()
	outage.Stop(t, newRealLog(t, flusstest.SharedCluster(t), flussstore.Options{}).open())
}
