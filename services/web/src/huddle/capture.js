// An audio worklet that posts the microphone's samples in frames of 20 ms.

const frameSamples = 960;

class Capture extends AudioWorkletProcessor {
  frame = new Float32Array(frameSamples);
  length = 0;

  process([input]) {
    for (const sample of input[0] ?? []) {
      this.frame[this.length++] = sample;
      if (this.length === frameSamples) {
        this.port.postMessage(this.frame);
        this.length = 0;
      }
    }
    return true;
  }
}

registerProcessor("capture", Capture);
