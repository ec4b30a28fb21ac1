"""A pipecat bot that sends back the audio that it receives, prints each digit, and hangs up at a 9.

echo_bot.py ADDRESS PORT CERTIFICATE API_URL STREAM_KEY
"""

import sys

import uvicorn
from fastapi import FastAPI, WebSocket
from pipecat.frames.frames import (
    EndWorkerFrame,
    Frame,
    InputAudioRawFrame,
    InputDTMFFrame,
    OutputAudioRawFrame,
)
from pipecat.pipeline.pipeline import Pipeline
from pipecat.pipeline.worker import PipelineParams, PipelineWorker
from pipecat.processors.frame_processor import FrameDirection, FrameProcessor
from pipecat.runner.utils import parse_telephony_websocket
from pipecat.serializers.twilio import TwilioFrameSerializer
from pipecat.transports.websocket.fastapi import (
    FastAPIWebsocketParams,
    FastAPIWebsocketTransport,
)
from pipecat.workers.runner import WorkerRunner

API_URL, STREAM_KEY = sys.argv[4:]
# With an empty URL, pipecat would send its request to Twilio.
assert API_URL.startswith("http://127.")

app = FastAPI()


class Echo(FrameProcessor):
    async def process_frame(self, frame: Frame, direction: FrameDirection) -> None:
        await super().process_frame(frame, direction)
        if isinstance(frame, InputDTMFFrame):
            print("digit", frame.button.value, flush=True)
            if frame.button.value == "9":
                await self.push_frame(EndWorkerFrame(), FrameDirection.UPSTREAM)
        if isinstance(frame, InputAudioRawFrame):
            frame = OutputAudioRawFrame(frame.audio, frame.sample_rate, frame.num_channels)
        await self.push_frame(frame, direction)


@app.websocket("/bot")
async def bot(websocket: WebSocket) -> None:
    await websocket.accept()
    provider, call = await parse_telephony_websocket(websocket)
    print("call", provider, call["call_id"], flush=True)
    serializer = TwilioFrameSerializer(
        call["stream_id"], call["call_id"], account_sid="AC0", auth_token=STREAM_KEY, base_url=API_URL
    )
    params = FastAPIWebsocketParams(audio_in_enabled=True, audio_out_enabled=True, serializer=serializer)
    transport = FastAPIWebsocketTransport(websocket, params)
    rates = PipelineParams(audio_in_sample_rate=8000, audio_out_sample_rate=8000)
    pipeline = Pipeline([transport.input(), Echo(), transport.output()])
    worker = PipelineWorker(pipeline, params=rates, enable_rtvi=False)

    # As in pipecat's own examples.
    @transport.event_handler("on_client_disconnected")
    async def cancel(_transport: FastAPIWebsocketTransport, _client: WebSocket) -> None:
        await worker.cancel()

    runner = WorkerRunner(handle_sigint=False)
    await runner.add_workers(worker)
    await runner.run()
    print("finished", flush=True)


uvicorn.run(app, host=sys.argv[1], port=int(sys.argv[2]), ssl_certfile=sys.argv[3])
