package flussstore_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// home is the one of two buckets that has the pauses. In a fake, the server of that number leads it.
var home = flussstore.BucketFor(ids.Pauses, 2)

var away = 1 - home

func pause(ctx context.Context, log store.Store, target string) error {
	return recovery.Pause(ctx, log, target, intentlog.Cancellation{By: "ada"}, time.Time{})
}

func resume(t *testing.T, log store.Store, target string) {
	t.Helper()
	require.NoError(t, recovery.Resume(t.Context(), log, target, intentlog.Cancellation{}))
}

func requirePaused(t *testing.T, err error) {
	t.Helper()
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	require.Equal(t, receipt.ReasonPaused, held.Reason)
}

// running starts a worker that files its orders at the desk.
func (d *helpDesk) running(t *testing.T, st store.WorkerStore, id string) *worker.Worker {
	w := workerOn(t, st, id, intentlog.Targets{"bank": d.target()})
	go w.Run(t.Context())
	time.Sleep(2 * time.Second)
	return w
}

// link is one process's network, which can lose its way to a server.
type link struct {
	fake   *flusstest.Fake
	cutOff atomic.Value // the address of that server
}

func (l *link) open(t *testing.T) *flussstore.Store {
	return mustOpen(t, l.fake.Bootstrap(), flussstore.Options{Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := l.fake.Dial(ctx, network, addr)
		return linkConn{conn, l, addr}, err
	}})
}

type linkConn struct {
	net.Conn
	link *link
	addr string
}

func (c linkConn) Write(p []byte) (int, error) {
	if c.link.cutOff.Load() == c.addr {
		return 0, errors.New("no route to host")
	}
	return c.Conn.Write(p)
}

func TestSendingOutlastsBucketOfPauses(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(*flusstest.Fake){
		"no leader": func(fake *flusstest.Fake) { fake.Move(logPath, home, -1) },
		"killed":    func(fake *flusstest.Fake) { fake.Stop(home) },
		"frozen":    func(fake *flusstest.Fake) { fake.SetHook(freeze(fake.Tablet(home))) },
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				var desk helpDesk
				w := desk.running(t, another(t, fake), "shop")
				require.NoError(t, pause(t.Context(), st, "bank"))
				resume(t, st, "bank")
				require.NoError(t, pause(t.Context(), st, "mail"))

				disturb(fake)
				var waited time.Duration
				for n := range 20 {
					begun := time.Now()
					require.NoError(t, do(t.Context(), w, jobIn(away, n), "file"))
					waited += time.Since(begun)
					time.Sleep(5 * time.Second)
				}
				require.Less(t, waited, 7*time.Second, "most calls don't wait")
				require.NoError(t, w.Enqueue(t.Context(), jobIn(away, 20), "file", intent.POST("bank", "/", 1)))
				time.Sleep(5 * time.Second)
				require.EqualValues(t, 21, desk.filed.Load())

				_, err := recovery.Send(t.Context(), w.Log(), intent.POST("mail", "/", 1).WithAction(jobIn(away, 21), "mail"), desk.target(), nil)
				requirePaused(t, err)
				require.Error(t, desk.file(t.Context(), another(t, fake), jobIn(away, 22)), "a new process doesn't know the pauses")
				require.Error(t, pause(t.Context(), st, "bank"))
				require.EqualValues(t, 21, desk.filed.Load())
			})
		})
	}
}

// fillDisks returns a hook that makes servers refuse appends, as Fluss 1.0 does on a full disk.
func fillDisks(addrs ...string) func(flusstest.Request) flusstest.Action {
	return func(r flusstest.Request) flusstest.Action {
		if r.API == wire.API_PRODUCE_LOG && slices.Contains(addrs, r.Addr) {
			return flusstest.Action{Skip: true, Code: wire.Code_DISK_WRITE_LOCKED}
		}
		return flusstest.Action{}
	}
}

func TestSendingOutlastsFullDiskOfPauses(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		w := desk.running(t, another(t, fake), "shop")
		sender := another(t, fake)
		require.NoError(t, desk.file(t.Context(), sender, jobIn(away, 0)))
		require.NoError(t, pause(t.Context(), st, "mail"))

		fake.SetHook(fillDisks(fake.Tablet(home)))
		for n := range 3 {
			time.Sleep(5 * time.Second)
			assert.NoError(t, do(t.Context(), w, jobIn(away, 10+n), "file"))
			assert.NoError(t, desk.file(t.Context(), sender, jobIn(away, 20+n)), "it hasn't read the pause yet")
			assert.NoError(t, desk.file(t.Context(), another(t, fake), jobIn(away, 30+n)), "a new process")
		}
		require.EqualValues(t, 1+9, desk.filed.Load())

		for n, log := range []store.Store{w.Log(), sender, another(t, fake)} {
			_, err := recovery.Send(t.Context(), log, intent.POST("mail", "/", 1).WithAction(jobIn(away, 40+n), "mail"), desk.target(), nil)
			requirePaused(t, err)
		}

		fake.SetHook(fillDisks(fake.Tablet(home), fake.Tablet(away)))
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, desk.file(t.Context(), sender, jobIn(away, 50)), "DISK_WRITE_LOCKED")
		require.EqualValues(t, 1+9, desk.filed.Load())
	})
}

// A check of the pauses is a marked Load, or a marked Append of no events.
func TestBothChecksAskWitnesses(t *testing.T) {
	for name, disturb := range map[string]func(*flusstest.Fake){
		"full disk": func(fake *flusstest.Fake) { fake.SetHook(fillDisks(fake.Tablet(home))) },
		"killed":    func(fake *flusstest.Fake) { fake.Stop(home) },
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				require.NoError(t, pause(t.Context(), st, "bank"))
				resume(t, st, "bank")
				disturb(fake)

				check := storeadmin.AsPauseCheck(t.Context())
				h, err := st.Load(check, ids.Pauses)
				require.NoError(t, err)
				require.NotEmpty(t, h.Records)
				_, err = st.Append(check, ids.Pauses, h.Head, nil, store.Index{})
				require.NoError(t, err)
				_, err = st.Append(check, ids.Pauses, store.Head{}, nil, store.Index{})
				require.ErrorIs(t, err, store.ErrConflict)

				_, err = st.Append(t.Context(), ids.Pauses, h.Head, nil, store.Index{})
				require.Error(t, err, "only a check may rely on a witness")
			})
		})
	}
}

// The bucket of the pauses refuses appends, and has a problem that no witness can excuse.
func TestFullDiskHidesNoPause(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		disturb func(fake *flusstest.Fake, endBeforePause int64)
		want    string
	}{
		"it can't be read either": {func(fake *flusstest.Fake, _ int64) {
			fill := fillDisks(fake.Tablet(home))
			fake.SetHook(func(r flusstest.Request) flusstest.Action {
				if r.API == wire.API_FETCH_LOG && r.Addr == fake.Tablet(home) {
					return flusstest.Refuse(wire.Code_UNKNOWN_SERVER_ERROR)
				}
				return fill(r)
			})
		}, "DISK_WRITE_LOCKED"},
		"it has lost the pause": {func(fake *flusstest.Fake, end int64) { fake.Truncate(logPath, home, end) }, "DISK_WRITE_LOCKED"},
		"it was emptied":        {func(fake *flusstest.Fake, _ int64) { fake.Truncate(logPath, home, 0) }, store.ErrLogRegressed.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				var desk helpDesk
				require.NoError(t, desk.file(t.Context(), st, jobIn(away, 0)))
				end := fake.End(logPath, home)
				require.NoError(t, pause(t.Context(), another(t, fake), "bank"))

				fake.SetHook(fillDisks(fake.Tablet(home)))
				c.disturb(fake, end)
				require.ErrorContains(t, desk.file(t.Context(), st, jobIn(away, 1)), c.want)
				require.Error(t, desk.file(t.Context(), another(t, fake), jobIn(away, 2)))
				require.EqualValues(t, 1, desk.filed.Load())
			})
		})
	}
}

// opaque hides a store's extensions.
type opaque struct{ store.Store }

func TestCutOffProcessMissesNoPause(t *testing.T) {
	t.Parallel()
	for name, after := range map[string]func(*testing.T, *flusstest.Fake, *flussstore.Store){
		"at once":          func(*testing.T, *flusstest.Fake, *flussstore.Store) {},
		"without a leader": func(_ *testing.T, fake *flusstest.Fake, _ *flussstore.Store) { fake.Move(logPath, home, -1) },
		"after restored":   func(t *testing.T, fake *flusstest.Fake, _ *flussstore.Store) { acceptLoss(t, fake) },
		"past a checkpoint": func(t *testing.T, _ *flusstest.Fake, st *flussstore.Store) {
			for n := range 20 {
				begin(t, st, jobIn(away, 100+n))
			}
			require.NoError(t, st.Checkpoint(t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				var desk helpDesk
				network := &link{fake: fake}
				cutOff := network.open(t)
				cutOff.SetCheckpointEvery(10)
				w := workerOn(t, cutOff, "shop", intentlog.Targets{"bank": desk.target()})
				require.NoError(t, do(t.Context(), w, jobIn(away, 0), "file"))

				network.cutOff.Store(fake.Tablet(home))
				time.Sleep(5 * time.Second)
				require.NoError(t, do(t.Context(), w, jobIn(away, 1), "file"))
				require.NoError(t, pause(t.Context(), opaque{st}, "bank"))
				after(t, fake, st)
				_, err := cutOff.View(t.Context(), jobIn(away, 0))
				require.NoError(t, err)

				require.ErrorContains(t, do(t.Context(), w, jobIn(away, 2), "file"), "nothing is sent until the pauses can be read")
				require.Error(t, desk.file(t.Context(), cutOff, jobIn(away, 3)))
				require.EqualValues(t, 2, desk.filed.Load())

				network.cutOff.Store("")
				fake.Move(logPath, home, home)
				requirePaused(t, do(t.Context(), w, jobIn(away, 2), "file"))
			})
		})
	}
}

// These rows are stored, so every later release must read them the same way.
func TestFrozenAnnouncement(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		table, err := clientOf(t, fake).OpenTable(t.Context(), logPath)
		require.NoError(t, err)
		require.NoError(t, desk.file(t.Context(), st, jobIn(away, 0)))
		end := fake.End(logPath, home)
		fake.Stop(home)

		for n, detail := range []string{"", "not a number", fmt.Sprint(end), fmt.Sprint(end + 1), "0"} {
			_, err = table.Append(t.Context(), away, []record.Row{foreignRow("", fmt.Sprint("barrier/", n), 0, "BARRIER", detail)})
			require.NoError(t, err)
			time.Sleep(2 * time.Second)
			require.Equal(t, n < 3, desk.file(t.Context(), st, jobIn(away, 1+n)) == nil, detail)
		}
	})
}

// The operator can't reach the other bucket, and one process can reach only that.
func TestPauseNeedsAllBuckets(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		operators := &link{fake: fake}
		operator := operators.open(t)
		senders := &link{fake: fake}
		sender := senders.open(t)
		require.NoError(t, desk.file(t.Context(), sender, jobIn(away, 0)))

		operators.cutOff.Store(fake.Tablet(away))
		senders.cutOff.Store(fake.Tablet(home))
		for range 2 {
			require.ErrorContains(t, pause(t.Context(), operator, "bank"), "it is recorded, but may not hold, so pause again")
		}
		requirePaused(t, desk.file(t.Context(), st, jobIn(away, 1)))

		operators.cutOff.Store("")
		require.NoError(t, pause(t.Context(), operator, "bank"))
		require.Error(t, desk.file(t.Context(), sender, jobIn(away, 2)))
		require.EqualValues(t, 1, desk.filed.Load())
	})
}

// With Fluss's default settings, each append waits for the followers.
func TestSlowAppendsNeedNoWitness(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		begin(t, st, jobIn(away, 0))
		end := fake.End(logPath, away)
		fake.SetHook(on(wire.API_PRODUCE_LOG, flusstest.Action{Delay: 500 * time.Millisecond}))
		for n := range 5 {
			require.NoError(t, desk.file(t.Context(), st, jobIn(home, n)))
		}
		require.Equal(t, end, fake.End(logPath, away))

		fake.Stop(home)
		for n := range 5 {
			require.NoError(t, desk.file(t.Context(), st, jobIn(away, 1+n)))
		}
	})
}

func TestCostOfPauses(t *testing.T) {
	t.Parallel()
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		w := new(helpDesk).running(t, st, "shop")
		end := fake.End(logPath, home)
		time.Sleep(time.Minute)
		require.Equal(t, end, fake.End(logPath, home), "an idle worker writes nothing")
		for n := range 240 {
			require.NoError(t, do(t.Context(), w, jobIn(away, n), "file"))
			time.Sleep(250 * time.Millisecond)
		}
		require.Equal(t, end+40, fake.End(logPath, home), "one barrier for each reading")
		require.NoError(t, w.Close())

		require.NoError(t, pause(t.Context(), st, "mail"))
		resume(t, st, "mail")
		fetches := fake.Count(wire.API_FETCH_LOG)
		_, err := st.View(t.Context(), ids.Pauses)
		require.NoError(t, err)
		require.Equal(t, fetches+1, fake.Count(wire.API_FETCH_LOG), "it asks only for the end of the bucket")
	})
}

// A worker that checks the pauses still leaves their bucket to the worker that has jobs there.
func TestPausesAreNoUseOfBucket(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		require.NoError(t, desk.file(t.Context(), st, jobIn(away, 0)))
		_, err := st.Due(t.Context(), store.Enqueued, 1, time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, []int{away}, st.UsedBuckets())
	})
}

func TestBacklogStartsAfterResume(t *testing.T) {
	t.Parallel()
	const jobs = 100
	for _, end := range []string{"resume", "until", "until without a leader"} {
		t.Run(end, func(t *testing.T) {
			onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
				var desk helpDesk
				first := desk.running(t, another(t, fake), "first")
				desk.running(t, another(t, fake), "second")
				ends := time.Now().Add(3 * time.Minute)
				until := ends
				if end == "resume" {
					until = time.Time{}
				}
				require.NoError(t, recovery.Pause(t.Context(), st, "bank", intentlog.Cancellation{}, until))
				for n := range jobs {
					b := n % 2
					if end == "until without a leader" {
						b = away
					}
					requirePaused(t, do(t.Context(), first, jobIn(b, n), "file"))
				}

				time.Sleep(time.Until(ends) - time.Millisecond)
				require.Zero(t, desk.filed.Load())
				switch end {
				case "resume":
					resume(t, st, "bank")
				case "until without a leader":
					fake.Move(logPath, home, -1)
					time.Sleep(5 * time.Second) // Each poll of that bucket takes a second to fail.
				}
				time.Sleep(2 * time.Second)
				require.EqualValues(t, jobs, desk.filed.Load())
			})
		})
	}
}

// Only short-lived processes use the log, and none of them has a job in the bucket of the pauses.
func TestPauseOutlastsTTL(t *testing.T) {
	t.Parallel()
	withFake(t, flusstest.FakeOptions{}, func(t *testing.T, fake *flusstest.Fake) {
		create(t, fake, flussstore.Options{Buckets: 2, Retention: 2 * day})
		var desk helpDesk
		var ends []int64 // of the bucket, by day
		for d := range 30 {
			st := another(t, fake)
			switch d {
			case 8, 26: // The first comes after a TTL without any pause, and the second after one has expired.
				require.NoError(t, pause(t.Context(), st, "bank"))
			case 17:
				resume(t, st, "bank")
			}

			err := desk.file(t.Context(), st, jobIn(away, d))
			if (d >= 8 && d < 17) || d >= 26 {
				requirePaused(t, err)
			} else {
				require.NoError(t, err, "day %d", d)
			}
			require.NoError(t, st.Close())

			time.Sleep(day)
			ends = append(ends, fake.End(logPath, home))
			if d >= 6 {
				fake.Trim(logPath, home, ends[d-6])
			}
		}
	})
}

func TestLostPauseStopsAllBuckets(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		var desk helpDesk
		end := fake.End(logPath, home)
		require.NoError(t, pause(t.Context(), another(t, fake), "bank"))
		requirePaused(t, desk.file(t.Context(), st, jobIn(away, 0)))

		fake.Truncate(logPath, home, end)
		fake.ForgetWriters(logPath, home)
		fake.Move(logPath, home, home)
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, desk.file(t.Context(), st, jobIn(away, 1)), store.ErrLogRegressed)
		require.ErrorIs(t, desk.file(t.Context(), another(t, fake), jobIn(away, 1)), store.ErrLogRegressed)

		// The operator repairs the log, and repeats the pause.
		acceptLoss(t, fake)
		restarted := another(t, fake)
		require.NoError(t, pause(t.Context(), restarted, "bank"))
		requirePaused(t, desk.file(t.Context(), restarted, jobIn(away, 1)))
		require.Zero(t, desk.filed.Load())
		resume(t, restarted, "bank")
		require.NoError(t, desk.file(t.Context(), restarted, jobIn(away, 2)))
	})
}

func TestToolsOutlastBucketOfPauses(t *testing.T) {
	t.Parallel()
	for _, isPaused := range []bool{false, true} {
		withIncident(t, func(t *testing.T, in *incident) {
			if isPaused {
				require.NoError(t, pause(t.Context(), another(t, in.fake), "bank"))
			}
			in.fake.Stop(home)

			begun := time.Now()
			stats, err := in.w.Stats(t.Context())
			require.NoError(t, err)
			require.Equal(t, 1, stats.Held+stats.Active)
			require.Less(t, time.Since(begun), 4*time.Second)

			page := visit(t, in.st, in.w, "/", nil)
			require.Equal(t, isPaused, strings.Contains(page, "bank is paused by ada"), page)
			require.NotContains(t, page, "cannot be read")
		})
	}
}

// withoutPauses is a log whose pauses can't be viewed.
type withoutPauses struct{ store.WorkerStore }

func (l withoutPauses) View(ctx context.Context, job string) (store.History, error) {
	if job == ids.Pauses {
		return store.History{}, errors.New("no leader is known")
	}
	return l.WorkerStore.View(ctx, job)
}

func TestConsoleWarnsOfUnreadPauses(t *testing.T) {
	t.Parallel()
	withIncident(t, func(t *testing.T, in *incident) {
		page := visit(t, withoutPauses{in.st}, nil, "/", nil)
		require.Contains(t, page, "A target may be paused, but the pauses cannot be read now: no leader is known.")
	})
}

// layout returns the leader and the replicas of each bucket, as the coordinator knows them.
func (l *realLog) layout() (byBucket map[int]*wire.MetadataResponse_Bucket) {
	var m wire.MetadataResponse
	req := &wire.MetadataRequest{Tables: []*wire.TablePath{{Database: &l.options.Database, Table: &l.options.Table}}}
	require.NoError(l.t, l.client.CallCoordinator(l.t.Context(), wire.API_GET_METADATA, req, &m))

	byBucket = map[int]*wire.MetadataResponse_Bucket{}
	for _, b := range m.Tables[0].Buckets {
		byBucket[int(b.GetBucket())] = b
	}
	return byBucket
}

func TestPausesInRealFailover(t *testing.T) {
	testenv.Long(t)
	t.Parallel() // it mostly waits for the cluster
	const buckets = 3
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{
		TabletServers: buckets, QuickStart: true, Config: map[string]string{"zookeeper.client.session-timeout": "15s"},
	})
	l := newRealLog(t, cluster, flussstore.Options{Buckets: buckets, Replicas: 2})
	var desk helpDesk
	w := desk.running(t, l.open(), "shop")
	require.NoError(t, pause(t.Context(), l.open(), "mail"))

	// A dead follower stalls appends too, so the orders go to a bucket without a replica there.
	home := flussstore.BucketFor(ids.Pauses, buckets)
	layout := l.layout()
	victim := layout[home].GetLeader()
	orders := 0
	file := func() error {
		for {
			orders++
			job := fmt.Sprint("order-", orders)
			if !slices.Contains(layout[flussstore.BucketFor(job, buckets)].Replicas, victim) {
				return do(t.Context(), w, job, "file")
			}
		}
	}
	require.NoError(t, file())

	cluster.TabletServer(int(victim)).Kill()
	time.Sleep(2 * time.Second) // No earlier reading is good any more.
	require.NoError(t, file())
	require.Equal(t, victim, l.layout()[home].GetLeader(), "the cluster hasn't noticed yet")
	for l.layout()[home].GetLeader() == victim {
		require.NoError(t, file())
		time.Sleep(100 * time.Millisecond)
	}

	filed := desk.filed.Load()
	operator := l.open()
	require.NoError(t, pause(t.Context(), operator, "bank"))
	requirePaused(t, file())
	require.Equal(t, filed, desk.filed.Load())
	resume(t, operator, "bank")
	require.Eventually(t, func() bool { return desk.filed.Load() == filed+1 }, time.Minute, 10*time.Millisecond)
}
