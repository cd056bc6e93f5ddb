package explain

import (
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// HasSchedule reports whether this process can see and change when workers next check a job.
//
// The SQL stores keep those times in the log. On Fluss, each process that calls Worker.Run keeps
// its own in memory. Any other process can only derive a time from the job's last event, and a
// check that finds nothing new records none.
func HasSchedule(log store.WorkerStore) bool {
	keepsSchedule := storeadmin.Of(log).KeepsSchedule
	return keepsSchedule == nil || keepsSchedule()
}

// CheckElsewhere is the message for an operator who requests a check when [HasSchedule] is false.
// It says why that fails, and what to do instead.
const CheckElsewhere = "On Fluss, a request for a check can't reach another process. " +
	"Use the console of the process that does the background work (the one that calls Run), " +
	"or restart that process, which is the only way for intentctl proxy. " +
	"A recovery loop checks holds on each pass anyway."
