package sqlitestore

// AwaitCount waits until the store knows whether rows are lost.
func (s *Store) AwaitCount() { s.counting.Wait() }

// FrameSize is the size of one page in the write-ahead log.
const FrameSize = frameSize
