package box

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAWaitEndsWithTheFirstSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		assert.True(t, Soon(time.Minute, time.Second, func() bool { return time.Since(begin) >= 3*time.Second }))
		assert.Equal(t, 3*time.Second, time.Since(begin))
	})
}

func TestAWaitInVainUsesItsWholeLimitAndReturnsTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		err := Poll(5*time.Second, 2*time.Second, func() error { return fmt.Errorf("failed at %s", time.Since(begin)) })
		assert.EqualError(t, err, "failed at 6s")

		assert.False(t, Soon(time.Minute, time.Second, func() bool { return false }))
	})
}
