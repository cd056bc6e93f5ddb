package storeadmin

import "errors"

// ErrBeyondRepair reports damage that no command can repair, so none should be advised. A store
// returns it along with store.ErrCorrupt.
var ErrBeyondRepair = errors.New("the log can't be repaired")
