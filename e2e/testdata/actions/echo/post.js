console.log(`post: ${process.env.STATE_text}`)
