// Package holdlog lets the engine add to what an intentlog.Hold logs, without an exported field.
package holdlog

// SetFailure sets how the requests of a hold, which is an *intentlog.Hold, have ended. Package
// intentlog provides it.
var SetFailure func(hold any, failure string)
