package monitor

import "time"

// timeOfBoot returns the time at which the clock of events was zero. A pause between the readings of the two clocks would
// shift all events until the next tick, and a query with "since" would miss some. A pause can only make the result later,
// so the earliest of several is the best.
func timeOfBoot(uptime func() time.Duration, now func() time.Time) (earliest time.Time) {
	const readings = 3

	for i := range readings {
		up := uptime()
		if booted := now().Add(-up); i == 0 || booted.Before(earliest) {
			earliest = booted
		}
	}
	return earliest
}
