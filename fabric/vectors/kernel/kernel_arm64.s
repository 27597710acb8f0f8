#include "textflag.h"

// Instructions that Go's assembler lacks are words, from llvm-mc -triple=aarch64 -show-encoding.

// func dot(a, b []float32) float32
TEXT ·dot(SB), NOSPLIT, $0-52
	MOVD a_base+0(FP), R1
	MOVD a_len+8(FP), R3
	MOVD b_base+24(FP), R2
	VEOR V0.B16, V0.B16, V0.B16
	VEOR V1.B16, V1.B16, V1.B16
	VEOR V2.B16, V2.B16, V2.B16
	VEOR V3.B16, V3.B16, V3.B16

loop:
	VLD1.P 64(R1), [V4.S4, V5.S4, V6.S4, V7.S4]
	VLD1.P 64(R2), [V16.S4, V17.S4, V18.S4, V19.S4]
	VFMLA V4.S4, V16.S4, V0.S4
	VFMLA V5.S4, V17.S4, V1.S4
	VFMLA V6.S4, V18.S4, V2.S4
	VFMLA V7.S4, V19.S4, V3.S4
	SUBS $16, R3
	BNE loop

	WORD $0x4e21d400 // fadd v0.4s, v0.4s, v1.4s
	WORD $0x4e23d442 // fadd v2.4s, v2.4s, v3.4s
	WORD $0x4e22d400 // fadd v0.4s, v0.4s, v2.4s
	WORD $0x6e20d400 // faddp v0.4s, v0.4s, v0.4s
	WORD $0x7e30d800 // faddp s0, v0.2s
	FMOVS F0, ret+48(FP)
	RET

// func squaredDistance(a, b []float32) float32
TEXT ·squaredDistance(SB), NOSPLIT, $0-52
	MOVD a_base+0(FP), R1
	MOVD a_len+8(FP), R3
	MOVD b_base+24(FP), R2
	VEOR V0.B16, V0.B16, V0.B16
	VEOR V1.B16, V1.B16, V1.B16
	VEOR V2.B16, V2.B16, V2.B16
	VEOR V3.B16, V3.B16, V3.B16

loop:
	VLD1.P 64(R1), [V4.S4, V5.S4, V6.S4, V7.S4]
	VLD1.P 64(R2), [V16.S4, V17.S4, V18.S4, V19.S4]
	WORD $0x4eb0d484 // fsub v4.4s, v4.4s, v16.4s
	WORD $0x4eb1d4a5 // fsub v5.4s, v5.4s, v17.4s
	WORD $0x4eb2d4c6 // fsub v6.4s, v6.4s, v18.4s
	WORD $0x4eb3d4e7 // fsub v7.4s, v7.4s, v19.4s
	VFMLA V4.S4, V4.S4, V0.S4
	VFMLA V5.S4, V5.S4, V1.S4
	VFMLA V6.S4, V6.S4, V2.S4
	VFMLA V7.S4, V7.S4, V3.S4
	SUBS $16, R3
	BNE loop

	WORD $0x4e21d400 // fadd v0.4s, v0.4s, v1.4s
	WORD $0x4e23d442 // fadd v2.4s, v2.4s, v3.4s
	WORD $0x4e22d400 // fadd v0.4s, v0.4s, v2.4s
	WORD $0x6e20d400 // faddp v0.4s, v0.4s, v0.4s
	WORD $0x7e30d800 // faddp s0, v0.2s
	FMOVS F0, ret+48(FP)
	RET

// func addScaled(dst, a, b []float32, scale float32)
TEXT ·addScaled(SB), NOSPLIT, $0-76
	MOVD dst_base+0(FP), R0
	MOVD dst_len+8(FP), R3
	MOVD a_base+24(FP), R1
	MOVD b_base+48(FP), R2
	MOVWU scale+72(FP), R4
	VDUP R4, V0.S4

loop:
	VLD1.P 64(R1), [V4.S4, V5.S4, V6.S4, V7.S4]
	VLD1.P 64(R2), [V16.S4, V17.S4, V18.S4, V19.S4]
	VFMLA V0.S4, V16.S4, V4.S4
	VFMLA V0.S4, V17.S4, V5.S4
	VFMLA V0.S4, V18.S4, V6.S4
	VFMLA V0.S4, V19.S4, V7.S4
	VST1.P [V4.S4, V5.S4, V6.S4, V7.S4], 64(R0)
	SUBS $16, R3
	BNE loop

	RET

// func quantize(dst []byte, src []float32, scale, limit float32)
TEXT ·quantize(SB), NOSPLIT, $0-56
	MOVD dst_base+0(FP), R0
	MOVD dst_len+8(FP), R3
	MOVD src_base+24(FP), R1
	MOVWU scale+48(FP), R4
	VDUP R4, V4.S4
	MOVWU limit+52(FP), R4
	VDUP R4, V5.S4
	WORD $0x6ea0f8a6 // fneg v6.4s, v5.4s

loop:
	VLD1.P 32(R1), [V0.S4, V1.S4]
	WORD $0x6e24dc00 // fmul v0.4s, v0.4s, v4.4s
	WORD $0x6e24dc21 // fmul v1.4s, v1.4s, v4.4s
	WORD $0x4ea5f400 // fmin v0.4s, v0.4s, v5.4s
	WORD $0x4ea5f421 // fmin v1.4s, v1.4s, v5.4s
	WORD $0x4e26f400 // fmax v0.4s, v0.4s, v6.4s
	WORD $0x4e26f421 // fmax v1.4s, v1.4s, v6.4s
	WORD $0x4e21a800 // fcvtns v0.4s, v0.4s
	WORD $0x4e21a821 // fcvtns v1.4s, v1.4s
	VUZP1 V1.H8, V0.H8, V0.H8
	VUZP1 V0.B16, V0.B16, V0.B16
	VST1.P [V0.B8], 8(R0)
	SUBS $8, R3
	BNE loop

	RET

// func expand(dst []float32, src []byte, scale float32)
TEXT ·expand(SB), NOSPLIT, $0-52
	MOVD dst_base+0(FP), R0
	MOVD dst_len+8(FP), R3
	MOVD src_base+24(FP), R1
	MOVWU scale+48(FP), R4
	VDUP R4, V4.S4

loop:
	VLD1.P 8(R1), [V2.B8]
	WORD $0x0f08a442 // sxtl v2.8h, v2.8b
	WORD $0x0f10a440 // sxtl v0.4s, v2.4h
	WORD $0x4f10a441 // sxtl2 v1.4s, v2.8h
	WORD $0x4e21d800 // scvtf v0.4s, v0.4s
	WORD $0x4e21d821 // scvtf v1.4s, v1.4s
	WORD $0x6e24dc00 // fmul v0.4s, v0.4s, v4.4s
	WORD $0x6e24dc21 // fmul v1.4s, v1.4s, v4.4s
	VST1.P [V0.S4, V1.S4], 32(R0)
	SUBS $8, R3
	BNE loop

	RET

// func sumLookups(sums *[Lanes]uint16, codes, tables []byte)
TEXT ·sumLookups(SB), NOSPLIT, $0-56
	MOVD sums+0(FP), R0
	MOVD codes_base+8(FP), R1
	MOVD codes_len+16(FP), R3
	MOVD tables_base+32(FP), R2
	VMOVI $15, V18.B16
	VEOR V0.B16, V0.B16, V0.B16
	VEOR V1.B16, V1.B16, V1.B16
	VEOR V2.B16, V2.B16, V2.B16
	VEOR V3.B16, V3.B16, V3.B16

loop:
	VLD1.P 32(R1), [V4.B16, V5.B16]
	VLD1.P 32(R2), [V16.B16, V17.B16]
	VUSHR $4, V4.B16, V6.B16
	VAND V18.B16, V4.B16, V7.B16
	VTBL V6.B16, [V17.B16], V6.B16
	VTBL V7.B16, [V16.B16], V7.B16
	VADD V6.B16, V7.B16, V7.B16
	VUADDW V7.B8, V0.H8, V0.H8
	VUADDW2 V7.B16, V1.H8, V1.H8
	VUSHR $4, V5.B16, V6.B16
	VAND V18.B16, V5.B16, V7.B16
	VTBL V6.B16, [V17.B16], V6.B16
	VTBL V7.B16, [V16.B16], V7.B16
	VADD V6.B16, V7.B16, V7.B16
	VUADDW V7.B8, V2.H8, V2.H8
	VUADDW2 V7.B16, V3.H8, V3.H8
	SUBS $32, R3
	BNE loop

	VST1 [V0.H8, V1.H8, V2.H8, V3.H8], (R0)
	RET
