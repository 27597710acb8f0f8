#include "go_asm.h"
#include "textflag.h"

#define REPEAT(word, x, y) MOVQ $word, AX; VMOVQ AX, x; VPBROADCASTQ x, y

// func fillTables(tables, elements []byte)
TEXT ·fillTables(SB), NOSPLIT, $0-48
	MOVQ tables_base+0(FP), DI
	MOVQ elements_base+24(FP), SI
	MOVQ elements_len+32(FP), CX

	// Y4 to Y7 each spread one of the elements 0 to 3 over the low half, and one of 4 to 7 over the high half.
	REPEAT(0x0101010101010101, X0, Y0)
	REPEAT(0x0404040404040404, X4, Y4)
	VPERM2I128 $0x08, Y4, Y4, Y4
	VPADDB Y0, Y4, Y5
	VPADDB Y0, Y5, Y6
	VPADDB Y0, Y6, Y7

	// Y8 to Y11 have their signs in the 16 entries.
	REPEAT(0xff01ff01ff01ff01, X8, Y8)
	VPUNPCKLBW Y8, Y8, Y9
	VPUNPCKLBW Y9, Y9, Y10
	VPUNPCKLBW Y10, Y10, Y11
	MOVQ $const_TableBias, AX
	VMOVQ AX, X12
	VPBROADCASTB X12, Y12

loop:
	VPBROADCASTQ (SI), Y3
	VPSHUFB Y4, Y3, Y0
	VPSHUFB Y5, Y3, Y1
	VPSHUFB Y6, Y3, Y2
	VPSHUFB Y7, Y3, Y3
	VPSIGNB Y8, Y0, Y0
	VPSIGNB Y9, Y1, Y1
	VPSIGNB Y10, Y2, Y2
	VPSIGNB Y11, Y3, Y3
	VPADDB Y1, Y0, Y0
	VPADDB Y3, Y2, Y2
	VPADDB Y12, Y0, Y0
	VPADDB Y2, Y0, Y0
	VMOVDQU Y0, (DI)
	ADDQ $8, SI
	ADDQ $32, DI
	SUBQ $8, CX
	JNZ loop

	VZEROUPPER
	RET

// func estimate(dst []float32, sums []uint16, squares, factors []float32, c *Coefficients)
TEXT ·estimate(SB), NOSPLIT, $0-104
	MOVQ dst_base+0(FP), DI
	MOVQ dst_len+8(FP), CX
	MOVQ sums_base+24(FP), SI
	MOVQ squares_base+48(FP), DX
	MOVQ factors_base+72(FP), BX
	MOVQ c+96(FP), AX
	VBROADCASTSS Coefficients_Base(AX), Y4
	VBROADCASTSS Coefficients_Weight(AX), Y5
	VBROADCASTSS Coefficients_Slope(AX), Y6
	VBROADCASTSS Coefficients_Offset(AX), Y7
	VPBROADCASTW Coefficients_Bias(AX), X8
	XORQ AX, AX

loop:
	VMOVDQU (SI)(AX*2), X0
	VPSUBW X8, X0, X0
	VPMOVSXWD X0, Y0
	VCVTDQ2PS Y0, Y0
	VFMADD213PS Y7, Y6, Y0
	VFMADD132PS (BX)(AX*4), Y4, Y0
	VFMADD231PS (DX)(AX*4), Y5, Y0
	VMOVUPS Y0, (DI)(AX*4)
	ADDQ $8, AX
	CMPQ AX, CX
	JNE loop

	VZEROUPPER
	RET

// func selectAtMost(dst []int32, values []float32, limit float32) int
TEXT ·selectAtMost(SB), NOSPLIT, $0-64
	MOVQ dst_base+0(FP), DI
	MOVQ values_base+24(FP), SI
	MOVQ values_len+32(FP), CX
	LEAQ limit+48(FP), AX
	VBROADCASTSS (AX), Y4
	MOVQ $0x0703060205010400, AX // undoes the interleaving of the packs
	VMOVQ AX, X5
	VPMOVZXBD X5, Y5
	XORQ BX, BX // the position
	XORQ DX, DX // the count

loop:
	VCMPPS $0x1d, 0(SI), Y4, Y0 // greater or equal, and ordered
	VCMPPS $0x1d, 32(SI), Y4, Y1
	VCMPPS $0x1d, 64(SI), Y4, Y2
	VCMPPS $0x1d, 96(SI), Y4, Y3
	VPACKSSDW Y1, Y0, Y0
	VPACKSSDW Y3, Y2, Y2
	VPACKSSWB Y2, Y0, Y0
	VPERMD Y0, Y5, Y0
	VPMOVMSKB Y0, AX
	TESTL AX, AX
	JZ next

found:
	BSFL AX, R8
	ADDL BX, R8
	MOVL R8, (DI)(DX*4)
	INCQ DX
	LEAL -1(AX), R8
	ANDL R8, AX
	JNZ found

next:
	ADDQ $128, SI
	ADDQ $32, BX
	CMPQ BX, CX
	JNE loop

	MOVQ DX, ret+56(FP)
	VZEROUPPER
	RET

// func prefetch(start unsafe.Pointer, bytes uintptr)
TEXT ·prefetch(SB), NOSPLIT, $0-16
	MOVQ start+0(FP), SI
	MOVQ bytes+8(FP), CX
	ADDQ SI, CX
	ANDQ $-64, SI

loop:
	PREFETCHT0 (SI)
	ADDQ $64, SI
	CMPQ SI, CX
	JCS loop

	RET
