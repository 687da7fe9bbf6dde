#include "textflag.h"

// func shifted() uintptr
TEXT ·shifted(SB),NOSPLIT,$0-8
	LEAQ	clock_gettime<>(SB), AX
	MOVQ	AX, ret+0(FP)
	RET

// int clock_gettime(clockid_t DI, struct timespec *SI), as C calls it.
TEXT clock_gettime<>(SB),NOSPLIT|NOFRAME,$0
	PUSHQ	DI
	PUSHQ	SI
	SUBQ	$8, SP // C wants it in steps of 16
	MOVQ	·real(SB), AX
	CALL	AX
	ADDQ	$8, SP
	POPQ	SI
	POPQ	DI
	TESTL	DI, DI // CLOCK_REALTIME
	JNE	done
	MOVQ	·ahead(SB), CX
	MOVQ	(CX), CX
	ADDQ	CX, (SI)
done:
	RET
