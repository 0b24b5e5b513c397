"""Generates the test files with independent encoders. Requires the Pillow and av packages.

Every file contains the word SECRET in its metadata. Every still image is displayed as 64x32 pixels,
white with a black top-left quadrant.
"""

import av
from PIL import Image, ImageOps, PngImagePlugin

upright = Image.new("RGB", (64, 32), "white")
upright.paste("black", (0, 0, 32, 16))
text = PngImagePlugin.PngInfo()
text.add_text("Comment", "SECRET")
metadata = dict(comment=b"SECRET", xmp=b"SECRET!", pnginfo=text)

for orientation, ext in [(n, "jpg") for n in range(1, 9)] + [(6, "png"), (6, "webp")]:
    upright.getexif()[0x0112] = {6: 8, 8: 6}.get(orientation, orientation)  # the inverse
    exif = Image.Exif()
    exif.endian = "<>"[orientation % 2]
    exif.update({0x010F: "SECRET", 0x0112: orientation})
    ImageOps.exif_transpose(upright).save(
        f"orientation{orientation}.{ext}", exif=exif, progressive=orientation == 2,
        restart_marker_blocks=int(orientation == 3), **metadata)

for ext in ["gif", "png", "webp"]:
    frames = [upright.rotate(90), upright.rotate(180)]
    upright.save(f"animated.{ext}", save_all=True, append_images=frames, loop=0, **metadata)

with av.open("video.mp4", "w") as movie:
    movie.metadata["title"] = "SECRET"
    stream = movie.add_stream("mpeg4", rate=2, width=64, height=32)
    for frame in [av.VideoFrame.from_image(upright) for _ in range(3)] + [None]:
        movie.mux(stream.encode(frame))
