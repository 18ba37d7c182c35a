package metricsmap

// Deprecated: Use drop.Forwarded and drop.EventLost.
const (
	ReasonForwarded = 0
	ReasonEventLost = 255
)
