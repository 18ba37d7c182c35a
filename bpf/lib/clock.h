/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The clock of flows: seconds of CLOCK_MONOTONIC. It stands still while the machine
 * sleeps, and so do the flows.
 *
 * A reading of the kernel's clock costs two calls and a division, but bpf_jiffies64 is a
 * plain load. The coarse clock moves only with the jiffies, so the bodies read it once in
 * a tick and keep the result. This needs no knowledge of HZ.
 */
#pragma once
#include "common.h"

/* A variable that keeps a reading: seconds << 32 | the low half of the jiffies at that time.
 * It is one word, because all CPUs write it. */
#define READING HINT __u64

/* Entry programs call this directly, because they have no variables. */
static __always_inline __u32 read_clock(void)
{
	return bpf_ktime_get_coarse_ns() / 1000000000ULL;
}

static __always_inline __u64 new_reading(void)
{
	__u32 tick = bpf_jiffies64();

	return (__u64)read_clock() << 32 | tick;
}

static __always_inline bool of_this_tick(__u64 reading)
{
	return (__u32)reading == (__u32)bpf_jiffies64() && reading;
}

READING last_reading;

static __always_inline __u32 now_seconds(void)
{
	__u64 reading = last_reading;

	if (unlikely(!of_this_tick(reading)))
		last_reading = reading = new_reading();
	return reading >> 32;
}
