#include "textflag.h"

// func shiftedClockGettime() uintptr
TEXT ·shiftedClockGettime(SB),NOSPLIT,$0-8
	LEAQ	clock_gettime<>(SB), AX
	MOVQ	AX, ret+0(FP)
	RET

// int clock_gettime(clockid_t DI, struct timespec *SI), with the C calling convention.
TEXT clock_gettime<>(SB),NOSPLIT|NOFRAME,$0
	PUSHQ	DI
	PUSHQ	SI
	SUBQ	$8, SP // the C ABI requires a 16-byte aligned stack
	MOVQ	·realClockGettime(SB), AX
	CALL	AX
	ADDQ	$8, SP
	POPQ	SI
	POPQ	DI
	TESTL	DI, DI // CLOCK_REALTIME
	JNE	done
	MOVQ	·clockOffset(SB), CX
	MOVQ	(CX), CX
	ADDQ	CX, (SI)
done:
	RET
