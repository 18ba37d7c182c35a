/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* What every program needs, whatever it does with a packet. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <bpf/bpf_helpers.h>

#define likely(x) __builtin_expect(!!(x), 1)
#define unlikely(x) __builtin_expect(!!(x), 0)

/* A function off the hot path. Not static, so that the verifier reads it once
 * instead of once a call and state; it must check its pointers itself. Linux 6.1 does read it
 * at each call if an argument becomes a map's key or value: see pkg/bpf/linux/adapt.go. */
#define OUT_OF_LINE __attribute__((noinline))

/* Hides a value from the optimizer. BPF has no conditional move, so clang would turn
 * arithmetic on a value that it knows to be 0 or 1 into jumps. */
#define opaque(x)                                    \
	({                                           \
		__typeof__(x) v_ = (x);              \
		if (!__builtin_constant_p(v_))       \
			asm volatile("" : "+r"(v_)); \
		v_;                                  \
	})

/* Keeps a variable on the stack, with all that was written to it so far. */
#define in_memory(pointer) asm volatile("" : : "r"(pointer) : "memory")

/* BPF has no such instruction. A load whose result nobody waits for does the same. */
#define prefetch(value) ((void)*(const volatile __u8 *)(value))

/* Several fields as one word, in the byte order of a little-endian machine. The verifier wants
 * the word aligned, except in a frame. */
typedef __u32 __attribute__((may_alias)) word32;
typedef __u64 __attribute__((may_alias)) word64;

/* A variable of the bodies, which saves them work. All CPUs write it, and each load of the
 * bodies begins with zeros. */
#define HINT static volatile __attribute__((section(".data.hints")))

/* The value in an array of one element, or NULL. */
static __always_inline void *only_element(void *array)
{
	__u32 only = 0;

	return bpf_map_lookup_elem(array, &only);
}

/* bpf_map_update_elem for an LRU hash. The lookup marks the entry as used: a busy table would
 * otherwise evict it before all older ones, even before its answer has come. */
static __always_inline long lru_update(void *table, const void *key, const void *value)
{
	return bpf_map_update_elem(table, key, value, BPF_ANY) ?: !bpf_map_lookup_elem(table, key);
}

/* The linear part of the frame. Read by hand: clang takes the fields for 32-bit
 * numbers and may move them in half registers, after which the verifier no
 * longer sees a pointer. */
static __always_inline void *frame_start(struct __sk_buff *skb)
{
	void *p;

	asm volatile("%0 = *(u32 *)(%1 + %2)" : "=r"(p) : "r"(skb), "i"(offsetof(struct __sk_buff, data)));
	return p;
}

static __always_inline void *frame_end(struct __sk_buff *skb)
{
	void *p;

	asm volatile("%0 = *(u32 *)(%1 + %2)" : "=r"(p) : "r"(skb), "i"(offsetof(struct __sk_buff, data_end)));
	return p;
}

/* Makes length bytes at offset of the frame linear, if it has them; the caller checks. */
static __always_inline void *reach(struct __sk_buff *skb, const __u32 offset, const __u32 length)
{
	if (unlikely(frame_start(skb) + offset + length > frame_end(skb)))
		bpf_skb_pull_data(skb, offset + length);
	return frame_start(skb) + offset;
}
